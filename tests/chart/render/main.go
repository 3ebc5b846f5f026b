// Renders a chart with Helm's library, and checks the result with Kubernetes' libraries.
// It reads a request as JSON from stdin and prints a reply; helm.py is its only caller.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strings"

	"helm.sh/helm/v4/pkg/chart/common"
	commonutil "helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/v2/lint"
	"helm.sh/helm/v4/pkg/chart/v2/lint/support"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"
	"helm.sh/helm/v4/pkg/engine"
	releaseutil "helm.sh/helm/v4/pkg/release/v1/util"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/pod-security-admission/api"
	"k8s.io/pod-security-admission/policy"
	"sigs.k8s.io/yaml"
)

type request struct {
	Chart, Release, Namespace string
	Values                    map[string]any
	Upgrade, Lint             bool
	APIVersions               []string
	// What `lookup` finds. Nil: there is no API server, as under `helm template`.
	Live liveObjects
}

type reply struct {
	// Why Helm would not install the chart.
	Refused string `json:"refused"`
	// What lint or an API server would complain of.
	Faults []string `json:"faults"`
	// What the restricted pod security level forbids.
	Forbidden []string          `json:"forbidden"`
	Objects   []json.RawMessage `json:"objects"`
	Hooks     []json.RawMessage `json:"hooks"`
	Texts     map[string]string `json:"texts"`
}

type liveObjects []*unstructured.Unstructured

func (live liveObjects) GetClientFor(apiVersion, kind string) (
	dynamic.NamespaceableResourceInterface, bool, error) {
	return client{live: live, apiVersion: apiVersion, kind: kind}, true, nil
}

// client answers Get and List. Any other call panics.
type client struct {
	dynamic.ResourceInterface
	live             liveObjects
	apiVersion, kind string
}

func (c client) Namespace(string) dynamic.ResourceInterface { return c }

// The chart reads no items of a list.
func (c client) List(context.Context, metav1.ListOptions) (*unstructured.UnstructuredList, error) {
	return &unstructured.UnstructuredList{}, nil
}

func (c client) Get(_ context.Context, name string, _ metav1.GetOptions, _ ...string) (
	*unstructured.Unstructured, error) {
	for _, object := range c.live {
		if object.GetAPIVersion() == c.apiVersion && object.GetKind() == c.kind &&
			object.GetName() == name {
			return object.DeepCopy(), nil
		}
	}
	return nil, errors.NewNotFound(schema.GroupResource{Resource: c.kind}, name)
}

// render takes the steps of `helm install`.
func render(asked request) (map[string]string, error) {
	chart, err := loader.Load(asked.Chart)
	if err != nil {
		return nil, err
	}
	if err := chartutil.ProcessDependencies(chart, asked.Values); err != nil {
		return nil, err
	}
	capabilities := common.DefaultCapabilities.Copy()
	capabilities.APIVersions = append(capabilities.APIVersions, asked.APIVersions...)
	release := common.ReleaseOptions{Name: asked.Release, Namespace: asked.Namespace, Revision: 1,
		IsInstall: !asked.Upgrade, IsUpgrade: asked.Upgrade}
	values, err := commonutil.ToRenderValues(chart, asked.Values, release, capabilities)
	if err != nil {
		return nil, err
	}
	if asked.Live == nil {
		return engine.Render(chart, values)
	}
	return engine.RenderWithClientProvider(chart, values, asked.Live)
}

var strict = serializer.NewCodecFactory(scheme.Scheme, serializer.EnableStrict).
	UniversalDeserializer()

// check notes the faults of one manifest, and appends it to a list as JSON.
func (r *reply) check(path, manifest string, list *[]json.RawMessage) {
	fault := func(err error) { r.Faults = append(r.Faults, fmt.Sprint(path, ": ", err)) }
	text, err := yaml.YAMLToJSONStrict([]byte(manifest))
	if err != nil {
		fault(err)
		return
	}
	*list = append(*list, text)
	object, kind, err := strict.Decode(text, nil, nil)
	if kind != nil && (kind.Group == "monitoring.coreos.com" || kind.Group == "cert-manager.io") {
		return // Kubernetes has no types for these.
	}
	if err != nil {
		fault(err)
	}
	switch object := object.(type) {
	case *appsv1.StatefulSet:
		r.admit(path, object.Spec.Template)
	case *batchv1.Job:
		r.admit(path, object.Spec.Template)
	}
}

func (r *reply) admit(path string, pod corev1.PodTemplateSpec) {
	evaluator, err := policy.NewEvaluator(policy.DefaultChecks(), nil)
	if err != nil {
		log.Fatal(err)
	}
	level := api.LevelVersion{Level: api.LevelRestricted, Version: api.LatestVersion()}
	for _, result := range evaluator.EvaluatePod(level, &pod.ObjectMeta, &pod.Spec) {
		if !result.Allowed {
			r.Forbidden = append(r.Forbidden,
				fmt.Sprint(path, ": ", result.ForbiddenReason, ": ", result.ForbiddenDetail))
		}
	}
}

func answer(asked request) (r reply) {
	var err error
	if r.Texts, err = render(asked); err != nil {
		return reply{Refused: err.Error()}
	}
	files := map[string]string{}
	for path, text := range r.Texts {
		if !strings.HasSuffix(path, "NOTES.txt") {
			files[path] = text
		}
	}
	hooks, manifests, err := releaseutil.SortManifests(files, nil, releaseutil.InstallOrder)
	if err != nil {
		return reply{Faults: []string{err.Error()}, Texts: r.Texts}
	}
	for _, manifest := range manifests {
		r.check(manifest.Name, manifest.Content, &r.Objects)
	}
	for _, hook := range hooks {
		r.check(hook.Path, hook.Manifest, &r.Hooks)
	}
	if asked.Lint {
		for _, message := range lint.RunAll(asked.Chart, asked.Values, asked.Namespace).Messages {
			if message.Severity >= support.WarningSev {
				r.Faults = append(r.Faults, message.Error())
			}
		}
	}
	return r
}

func main() {
	var asked request
	if err := json.NewDecoder(os.Stdin).Decode(&asked); err != nil {
		log.Fatal(err)
	}
	if err := json.NewEncoder(os.Stdout).Encode(answer(asked)); err != nil {
		log.Fatal(err)
	}
}

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
)

type judgement struct {
	Verdict  string `json:"verdict"`
	Reason   string `json:"reason"`
	Answered int    `json:"answered"`
	Failed   int    `json:"failed"`
	Events   int    `json:"events"`
}

// judge checks the history in FOLDER/clients against the WALs in FOLDER/server-*. The last line
// that it prints is a judgement. The timeout limits the search for a linearization.
func judge(folder, timeout string) error {
	limit, err := time.ParseDuration(timeout)
	if err != nil {
		return err
	}
	log := zap.NewExample()
	clients := filepath.Join(folder, "clients")
	detail, err := report.LoadTrafficDetail(clients)
	if err != nil {
		return err
	}
	reports, err := report.LoadClientReports(clients)
	if err != nil {
		return err
	}
	persisted, err := persistedRequests(log, folder)
	if err != nil {
		return err
	}
	found := count(reports)
	if persisted, err = dropIneffective(reports, persisted); err != nil {
		return err
	}
	result := validate.ValidateAndReturnVisualize(log,
		validate.Config{ExpectRevisionUnique: detail.ExpectUniqueRevision}, reports, persisted, limit)
	if err := result.Assumptions.Error(); err != nil {
		return err
	}
	if search := result.Linearization; search.Status == validate.Failure {
		if err := draw(search.Model, search.Info, filepath.Join(folder, "history.html")); err != nil {
			log.Warn("cannot draw the history", zap.Error(err))
		}
	}
	found.Verdict, found.Reason = verdict(result)
	return json.NewEncoder(os.Stdout).Encode(found)
}

// draw turns a panic of the model into an error, so that the verdict is not lost.
func draw(of porcupine.Model, info porcupine.LinearizationInfo, page string) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%v", cause)
		}
	}()
	return porcupine.VisualizePath(of, info, page)
}

// persistedRequests fails for a WAL that it cannot read. etcd's function would leave that one out.
func persistedRequests(log *zap.Logger, folder string) ([]model.EtcdRequest, error) {
	members, err := filepath.Glob(filepath.Join(folder, "server-*"))
	if err != nil {
		return nil, err
	}
	for _, member := range members {
		_, entries, err := report.ReadWAL(log, member)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", member, err)
		}
		if len(entries) == 0 {
			return nil, fmt.Errorf("%s: the WAL has no entries", member)
		}
	}
	return report.PersistedRequests(log, members)
}

// verdict says "passed" only if each check has succeeded. etcd's result has no error for a check
// that was left out.
func verdict(result validate.RobustnessResult) (name, reason string) {
	for _, check := range []struct {
		name string
		validate.Result
	}{
		{"linearization", result.Linearization.Result},
		{"watch", result.Watch},
		{"serializable", result.Serializable},
	} {
		switch check.Status {
		case validate.Success:
		case validate.Failure:
			return "violation", check.name + ": " + check.Message
		default:
			return "unproven", check.name + ": the check did not end"
		}
	}
	return "passed", ""
}

func count(reports []report.ClientReport) (found judgement) {
	for _, client := range reports {
		found.Events += client.WatchEventCount()
		for _, operation := range client.KeyValue {
			if hasFailed(operation) {
				found.Failed++
			} else {
				found.Answered++
			}
		}
	}
	return found
}

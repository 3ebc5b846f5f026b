package main

import (
	"fmt"
	"slices"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// dropIneffective removes failed requests that have changed nothing. The search tries each failed
// request at each later position, so a few of them can keep it from ending. etcd's checker removes
// many of them itself, but not those about leases, those with a delete that is not unique, or
// transactions whose comparison has failed.
//
// A failed request may or may not have happened. Without it the model explains fewer histories, so
// the removal cannot hide a violation.
//
// It returns the persisted requests without the removed ones. etcd's checker takes a key that
// clients have deleted once to be deleted once in the WAL, so both sides must lose the same.
func dropIneffective(reports []report.ClientReport,
	persisted []model.EtcdRequest) ([]model.EtcdRequest, error) {
	state, err := model.NewReplay(persisted).StateForRevision(1)
	if err != nil {
		return nil, err
	}
	// The requests that have changed a key or were answered.
	matters := map[string]bool{}
	// How often the WAL has each request beyond the times that it was answered.
	unanswered := map[string]int{}
	for _, request := range persisted {
		unanswered[describe(request)]++
		next, _ := state.Step(request)
		if next.Revision != state.Revision {
			matters[describe(request)] = true
		}
		state = next
	}
	for _, client := range reports {
		for _, operation := range client.KeyValue {
			if !hasFailed(operation) {
				text := describe(operation.Input.(model.EtcdRequest))
				unanswered[text]--
				matters[text] = true
			}
		}
	}
	isIneffective := func(operation porcupine.Operation) bool {
		if !hasFailed(operation) {
			return false
		}
		switch request := operation.Input.(model.EtcdRequest); request.Type {
		case model.LeaseGrant:
			return true // the model ignores a lease whose ID no client has learned
		case model.LeaseRevoke:
			return unanswered[describe(request)] == 0
		case model.Txn:
			return unanswered[describe(request)] == 0 || !matters[describe(request)]
		}
		return false
	}
	for i := range reports {
		reports[i].KeyValue = slices.DeleteFunc(reports[i].KeyValue, isIneffective)
	}
	return slices.DeleteFunc(persisted, func(request model.EtcdRequest) bool {
		return request.Type == model.Txn && !matters[describe(request)]
	}), nil
}

func hasFailed(operation porcupine.Operation) bool {
	return operation.Output.(model.MaybeEtcdResponse).Error != ""
}

// describe gives a transaction or a revocation the same text in a client's record and in the WAL.
// It returns "" for other requests.
func describe(request model.EtcdRequest) string {
	switch request.Type {
	case model.LeaseRevoke:
		return fmt.Sprint(*request.LeaseRevoke)
	case model.Txn:
		return fmt.Sprint(*request.Txn)
	}
	return ""
}

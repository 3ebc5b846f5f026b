# `make test-nightly`: the tests that neither CI nor a release runs. A part builds what it needs, and
# may take an hour on two cores with empty caches. The part NAME has the tests with the ctest label
# nightly-NAME, unless it has a recipe of its own here.

PROCESS_PARTS = api cluster operator storage ageing garbage recovery doctor memory speed seeds etcd \
                incidents-1 incidents-2 robustness containers switch switch-links switch-stops \
                adopted
# Their tests build their own Go programs, and run one at a time.
ECOSYSTEM_PARTS = ecosystem control-plane chart kubernetes-etcdd kubernetes-etcd
SIMULATOR_PARTS = simulators stories planted
GUEST_PARTS = $(addprefix guests-,install service cluster arm64 static_pod chart)
ALL_PARTS = $(PROCESS_PARTS) $(ECOSYSTEM_PARTS) $(SIMULATOR_PARTS) $(GUEST_PARTS) mutation asan \
            lint includes arm64 reproducible
PARTS ?= $(ALL_PARTS)
nightly = $(addprefix nightly-,$(1))
# run_part(jobs)
run_part = $(REPORT) release "-j $(1) -L '^$@$$'"

.PHONY: test-nightly nightly-parts $(call nightly,$(ALL_PARTS))

# A part that fails does not stop the others. As in CI, an unexpected skip is a failure.
test-nightly:
	$(if $(filter-out $(ALL_PARTS),$(PARTS)),$(error PARTS takes these names: $(ALL_PARTS)))
	@export ETCDD_SEED=$${ETCDD_SEED:-$$(shuf -i 1000-999999999 -n 1)}; \
	  trap 'echo "The same seeds again: ETCDD_SEED=$$ETCDD_SEED make test-nightly PARTS=NAME"' EXIT; \
	  echo "ETCDD_SEED=$$ETCDD_SEED"; \
	  $(MAKE) --no-print-directory --keep-going -j1 CI=true $(call nightly,$(PARTS))

nightly-parts:
	@echo $(ALL_PARTS)

nightly-speed: MORE_TARGETS = micro_benchmarks
$(call nightly,$(PROCESS_PARTS)): deps-rest
	@$(call compile,release,process_tests $(MORE_TARGETS))
	tests/e2e/prepare.sh nightly
	@$(call run_part,$(PROCESS_JOBS))

$(call nightly,$(ECOSYSTEM_PARTS)): deps-rest
	@$(call compile,release,etcdd etcddutl etcdd_pages)
	tests/e2e/build_released.sh
	@$(call run_part,1)

$(call nightly,$(SIMULATOR_PARTS)): deps-test
	@$(call compile,release,etcdd_sim etcdd_auto_sim etcdd_backup_sim etcdd_operator_sim raft_test \
	  mvcc_store_property_test)
	@$(call run_part,$(JOBS))

nightly-guests-arm64: dist
$(call nightly,$(GUEST_PARTS)): deps-test deps-go package
	$(call install_missing,$(call listed,packages-guests.txt))
	tests/e2e/build_released.sh
	@$(call run_part,1)

nightly-mutation: deps-test
	@$(call compile,release,raft_test)
	@$(call run_part,1)

# With the tests that `make sanitize` leaves out.
nightly-asan: deps-test
	@$(call compile,asan-ubsan)
	@$(REPORT) asan-ubsan '-j $(JOBS)'

nightly-lint: LINT_OPTIONS = --all
nightly-includes: LINT_OPTIONS = --alone
nightly-lint nightly-includes: deps-test
	$(run_linters)

nightly-arm64: deps-test
	packaging/in_debian.sh bookworm test-arm64 CI=true

# Two builds in fresh containers and at different paths must give the same tarballs.
nightly-reproducible: deps-dist
	rm -rf build/twice
	for name in first second; do \
	  git clone --quiet . build/twice/$$name && $(MAKE) -C build/twice/$$name release-files || exit; \
	done
	cd build/twice/first && for file in build/publish/*-linux-*.tar.gz; do \
	  cmp $$file ../second/$$file || exit; \
	done

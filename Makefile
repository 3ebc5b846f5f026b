# The thin front of the build; CMakePresets.json and ctest do the work.

listed = $(if $(ON_DEBIAN),$(shell packaging/packages.sh $(1)))
PACKAGES = $(call listed,packages.txt) $(if $(BUNDLED),,$(call listed,packages-libraries.txt))
# libraries_test configures a build with the system's libraries.
TEST_PACKAGES = $(call listed,packages-test.txt) $(call listed,packages-libraries.txt)
# The Python tests run protoc, which needs descriptor.proto from libprotobuf-dev.
CORE_TEST_PACKAGES = curl etcd-server libprotobuf-dev mold openssl python3-grpcio
UNIT_TEST_PACKAGES = curl git libprotobuf-dev mold openssl python3-grpcio
# qemu loads glibc and libcurl from these.
ARM64_PACKAGES = dpkg-dev file g++-aarch64-linux-gnu libbenchmark-dev:arm64 libcurl4:arm64 qemu-user
SUDO := $(if $(filter 0,$(shell id -u)),,sudo)
# How many compilers or tests run at once: one for each CPU, as far as the memory allows.
override JOBS := $(or $(JOBS),$(shell packaging/jobs.sh))
# How many tests of whole processes run at once. Each uses about half a CPU.
PROCESS_JOBS ?= $(shell echo $$((2 * $(JOBS))))
# ON: a compiler warning fails the build.
WERROR ?= OFF
# OFF: the binaries load the system's libraries, as they always do on Debian 13. Those of Debian 12
# are too old.
STATIC ?= ON
# Where `make run` and `make cluster` keep their data.
DATA_DIR ?= default.etcd
CLUSTER_DIR ?= cluster.etcd
# With the commit, and without.
BUILD_VERSION = $(firstword $(shell packaging/version.sh))
VERSION = $(firstword $(subst +, ,$(BUILD_VERSION)))
OS_RELEASE := $(or $(wildcard /etc/os-release),/usr/lib/os-release)
# Empty where apt cannot install the libraries: there the build runs in a Debian 12 container.
ON_DEBIAN := $(shell command -v apt-get >/dev/null && grep -sqx ID=debian $(OS_RELEASE) && \
               ! grep -qxE 'VERSION_ID="(.|10|11)"' $(OS_RELEASE) && echo yes)
IN_CONTAINER = packaging/in_debian.sh bookworm JOBS=$(JOBS) WERROR=$(WERROR)
SERVER = build$(if $(ON_DEBIAN),,/bookworm)/release/cmd/etcdd/etcdd
TOOL = build$(if $(ON_DEBIAN),,/bookworm)/release/cmd/etcddutl/etcddutl
# with_glibc(directory): goes before a command that starts SERVER and writes to the directory.
with_glibc = $(if $(ON_DEBIAN),,packaging/with_glibc.sh $(SERVER) $(1))
ON_DEBIAN_12 = $(and $(ON_DEBIAN),$(shell grep -x 'VERSION_ID="12"' $(OS_RELEASE)))
# Not empty where the build downloads Debian 13's libraries, and links them into the binaries.
BUNDLED = $(and $(ON_DEBIAN_12),$(filter-out OFF off NO no FALSE false 0,$(STATIC)))
# download_libraries(architecture)
download_libraries = python3 -B packaging/libraries.py build/libraries/$(1)
# The binaries of this machine's tarball. They are always built on Debian 12.
BUNDLE = build$(if $(ON_DEBIAN_12),,/bookworm)/release/bundle
PREFIX ?= /usr/local
# How long `make fuzz` runs each target, and which ones; none: all.
FUZZ_SECONDS ?= 300
FUZZ_TARGETS ?=
# Runs ctest, and ends with what passed, failed and was skipped.
REPORT = python3 -B tests/report/report.py
OF_PROCESSES = e2e|conformance|bench-smoke
# The labels of the other tiers; see tests/e2e/CMakeLists.txt.
NOT_SHORT = long|release|nightly
# The plugin of today or the program of Debian 12, whichever is there.
COMPOSE = $$(docker compose version >/dev/null 2>&1 && echo docker compose || \
            echo docker-compose) -f docker/compose.yaml
# Goes before a command that starts compilers. It saves them page faults.
HUGE_PAGES = GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.top_pad=33554432
# compile(preset, targets): without targets, those of the preset.
compile = $(HUGE_PAGES) STATIC=$(STATIC) WERROR=$(WERROR) \
          cmake/build.sh $(1) -j $(JOBS) $(if $(2),--target $(2))
define run_linters
	@$(call compile,editor)
	$(HUGE_PAGES) python3 -B tests/tidy/lint.py --jobs $(JOBS) $(LINT_OPTIONS)
endef
# install_missing(packages): installs those that are not there.
define install_missing
	@[ -n '$(ON_DEBIAN)' ] || { echo 'make $(MAKECMDGOALS) needs Debian 12 or 13. On this system,' \
	  'use make run, cluster, compose, test, tarball, package or image (docs/install.md).' >&2; \
	  exit 1; }
	@packaging/install_packages.sh $(1)
endef

.PHONY: help run cluster compose compose-down bench sanitize format clean lint fuzz reference
.PHONY: test test-unit test-all test-long test-arm64 test-release-files test-release-rest
.PHONY: deps deps-test deps-go deps-rest deps-dist deps-arm64 build server release image
.PHONY: install install-names package package-arm64 dist tarball bundle bundle-arm64
.PHONY: new-release release-files release-files-in-container github-draft figures compile-commands

help:
	@echo 'Try it'
	@echo '  make run           build and start a member on port 2379, data in ./$(DATA_DIR)'
	@echo '  make cluster       build and start three members, data and logs in ./$(CLUSTER_DIR)'
	@echo '  make compose       the same in Docker; make compose-down removes all of it, data too'
	@echo '  make test          the core suite: raft, storage, a short simulation, real members'
	@echo 'Install it (docs/install.md)'
	@echo '  make release       build the server and the tools, and start nothing'
	@echo '  make install       PREFIX=$(PREFIX): programs, service, manual pages'
	@echo '  make package       Debian packages of the same, in build/packages'
	@echo '  make tarball       binaries for any Linux with glibc 2.34, in build/dist'
	@echo '  make dist          the same for amd64 and arm64; needs Docker'
	@echo '  make image         the container image etcdd:$(VERSION)'
	@echo 'Change it (CONTRIBUTING.md); .ci/run must pass before a change lands'
	@echo '  make build         the programs and all tests, into build/release'
	@echo '  make test-all      the core suite, then the other short tests; needs no Docker or Go'
	@echo '  make test-long     real members under faults, beside etcd and the previous release'
	@echo '  make test-nightly  hours: the other tests; PARTS=NAME runs one of make nightly-parts'
	@echo '  make sanitize      the unit tests under ASan and UBSan, real members under TSan'
	@echo '  make fuzz          each parser under libFuzzer for FUZZ_SECONDS=$(FUZZ_SECONDS)'
	@echo '  make lint          the linters; make format formats the newer C++ files'
	@echo '  make reference     rewrite the tables of conditions, flags and metrics'
	@echo '  make compile-commands  compile_commands.json with every source, for clangd'
	@echo '  make bench         compare with Debian'"'"'s etcd (about 15 minutes)'
	@echo '  make figures       hours: measure and rewrite the figures of docs/performance.md'
	@echo '  make new-release NEW_VERSION=X.Y.Z  test, build and tag a release; never pushes'

deps:
	$(call install_missing,$(PACKAGES))
	@$(if $(BUNDLED),$(call download_libraries,$$(dpkg --print-architecture)))

deps-test: deps
	$(call install_missing,$(TEST_PACKAGES) $(call listed,packages-test-long.txt))

deps-rest: deps-test deps-go
	$(call install_missing,$(call listed,packages-test-rest.txt))

build: deps-test
	@$(call compile,release)

ifneq ($(ON_DEBIAN),)
server: deps
	@$(call compile,release,etcdd)

release: deps
	@$(call compile,release,etcdd etcdd-bench etcddutl etcdd_pages)

test: deps
	$(call install_missing,$(CORE_TEST_PACKAGES))
	@$(call compile,release,core_tests)
	@$(REPORT) release "-j $(PROCESS_JOBS) -L core -L '$(OF_PROCESSES)'" \
	  "-j $(JOBS) -L core -LE '$(OF_PROCESSES)'"

# The simulators would take the CPUs from the members, so they run afterwards.
test-all: deps test
	$(call install_missing,$(TEST_PACKAGES))
	@$(call compile,release)
	@$(REPORT) release "-j $(PROCESS_JOBS) -L '$(OF_PROCESSES)' -LE 'core|$(NOT_SHORT)'" \
	  "-j $(JOBS) -LE 'core|$(OF_PROCESSES)|$(NOT_SHORT)'"

test-unit: deps
	$(call install_missing,$(UNIT_TEST_PACKAGES))
	@$(call compile,release,fast_tests)
	@$(REPORT) release '-j $(JOBS) -L fast'

# The linters and type checks, on files that are new since 7bcdc80.
lint: deps-test deps-go
	cd tests/tidy/actionlint && ../../go.sh tool actionlint
	$(run_linters)

# CMakePresets.json says what is built and run.
sanitize: deps-test
	@$(call compile,asan-ubsan)
	@$(call compile,tsan)
	@$(REPORT) asan-ubsan-short '-j $(JOBS)'
	@$(REPORT) tsan '-j $(JOBS)'

package: deps release
	$(call install_missing,dpkg-dev file)
	cpack --config build/release/CPackConfig.cmake -B build/packages

tarball: bundle
	packaging/tarball.py build/dist $(BUNDLE)
else
server: $(SERVER)
release: $(TOOL)

# Each container downloads its packages, so one starts only when a source has changed.
SOURCES := $(shell find CMake* packages*.txt cmake cmd mvcc proto raft server snap wal \
                        -type f ! -name '* *')
$(SERVER): $(SOURCES)
	$(IN_CONTAINER) server
	touch $@

$(TOOL): $(SOURCES)
	$(IN_CONTAINER) release
	touch -c $(SERVER) $@

test test-all test-unit lint sanitize:
	$(IN_CONTAINER) $@

package:
	$(IN_CONTAINER) package
	mkdir -p build/packages
	cp -p build/bookworm/packages/*.deb build/packages/

tarball:
	$(IN_CONTAINER) tarball
	cp -R build/bookworm/dist build/
endif

run: server
	@echo 'The console is at http://127.0.0.1:2379/console/'
	@exec packaging/while_tools_build.sh $(TOOL) \
	  $(call with_glibc,$(DATA_DIR)) $(SERVER) --data-dir $(DATA_DIR) --enable-console

cluster: release
	exec $(call with_glibc,$(CLUSTER_DIR)) docker/local_cluster.sh $(SERVER) $(CLUSTER_DIR)

# DESTDIR= is for who makes a package of it.
install: deps release
	cmake --install build/release --strip --prefix "$(PREFIX)"

# The programs under the names `etcd` and `etcdutl`, too.
install-names: install
	cmake --install build/release --prefix "$(PREFIX)" --component names
	cmake --install build/release --prefix "$(PREFIX)" --component unit_name

# These add an architecture to dpkg, and need Debian 12: run them through packaging/in_debian.sh.
deps-arm64:
	@[ -n '$(BUNDLED)' ] || \
	  { echo 'Needs Debian 12: packaging/in_debian.sh bookworm $(MAKECMDGOALS)'; exit 1; }
	$(SUDO) dpkg --add-architecture arm64
	$(call install_missing,$(filter-out libbenchmark-dev,$(PACKAGES)) $(ARM64_PACKAGES))
	@$(call download_libraries,arm64)

package-arm64: deps-arm64
	@$(call compile,arm64,etcdd etcdd-bench etcddutl etcdd_pages)
	cpack --config build/arm64/CPackConfig.cmake -B build/packages

test-arm64: deps-arm64
	$(call install_missing,$(UNIT_TEST_PACKAGES) etcd-client)
	@$(call compile,arm64)
	@$(REPORT) arm64 '-j $(JOBS)'

# mmdebstrap is for docker/base-image.sh, where no registry is in reach.
deps-dist: deps-go
	$(call install_missing,binutils mmdebstrap python3)

bundle: override STATIC = ON
bundle: deps-dist $(if $(ON_DEBIAN_12),deps)
ifeq ($(ON_DEBIAN_12),)
	$(IN_CONTAINER) bundle
else
	@$(call compile,release,etcdd_bundle)
	@python3 -B packaging/pending_updates.py $(BUNDLE)/sbom.cdx.json
endif

bundle-arm64: deps-arm64
	@$(call compile,arm64,etcdd_bundle)
	@python3 -B packaging/pending_updates.py build/arm64/bundle/sbom.cdx.json

dist: bundle
	@[ "$$(uname -m)" = x86_64 ] || { echo 'make dist needs amd64; use make tarball'; exit 1; }
	packaging/in_debian.sh bookworm bundle-arm64 JOBS=$(JOBS)
	packaging/tarball.py build/dist $(BUNDLE) build/bookworm/arm64/bundle

# build_image(tarball, more options): without a tarball, the Dockerfile builds one.
build_image = base=$$(docker/base-image.sh) && docker build --build-arg BASE_IMAGE="$$base" \
  $(if $(1),--build-arg TARBALL=$$(echo $(1))) $(2) \
  --build-arg JOBS=$(JOBS) --build-arg ETCDD_SOURCE_STAMP="$$(packaging/version.sh)" \
  --build-arg ETCDD_DEBIAN_MIRROR --build-arg ETCDD_DEBIAN_SECURITY_MIRROR \
  --label org.opencontainers.image.version=$(BUILD_VERSION) \
  -f docker/Dockerfile -t etcdd:$(VERSION) -t etcdd:latest .

image: $(if $(ON_DEBIAN),bundle)
	$(if $(ON_DEBIAN),rm -rf build/image && packaging/tarball.py build/image $(BUNDLE))
	$(call build_image,$(if $(ON_DEBIAN),build/image/etcdd-*.tar.gz))

new-release:
	python3 -B packaging/new_release.py '$(NEW_VERSION)'

# It uses containers on Debian too, so that a maintainer and GitHub build with the same tools.
# Docker's cache could hold packages without their security updates.
release-files:
	@[ "$$(uname -m)" = x86_64 ] || { echo 'make release-files needs amd64'; exit 1; }
	@[ -z "$$RELEASE_TAG" ] || [ "$$RELEASE_TAG" = v$(BUILD_VERSION) ] || \
	  { echo "the tag is $$RELEASE_TAG, but the sources have version $(BUILD_VERSION)"; exit 1; }
	rm -rf build/image build/publish build/bookworm/packages build/bookworm/publish
	$(IN_CONTAINER) bundle-arm64
	$(IN_CONTAINER) release-files-in-container
	mv build/bookworm/publish build/
	install -D -m 644 -t build/image build/publish/etcdd-v$(VERSION)-linux-amd64.tar.gz
	$(call build_image,build/image/etcdd-*.tar.gz,--no-cache)
	docker run --rm etcdd:$(VERSION) etcdd --version | grep -Fx 'etcdd Version: $(BUILD_VERSION)'
	docker save --output build/publish/etcdd-v$(VERSION)-image-amd64.tar etcdd:$(VERSION)
	gzip --no-name build/publish/*.tar
	git archive --prefix=etcdd-v$(VERSION)/ -o build/publish/etcdd-v$(VERSION)-sources.tar.gz HEAD
	cd build/publish && chmod a+r etcd* && sha256sum etcd* >SHA256SUMS

release-files-in-container: bundle package
	packaging/tarball.py build/publish $(BUNDLE) build/arm64/bundle
	python3 -B packaging/release_files.py build/publish build/packages/*.deb

# published(architecture): makes the tests use the results of release-files.
published = ETCDD_TARBALL=$(CURDIR)/build/publish/etcdd-v$(VERSION)-linux-$(1).tar.gz \
            ETCDD_PACKAGES=$(CURDIR)/build/publish ETCDD_IMAGE_UNDER_TEST=etcdd:$(VERSION)

# The binaries for arm64 run under qemu.
test-release-files: build deps-rest
	$(call install_missing,binutils libc6-arm64-cross libgcc-s1-arm64-cross)
	tests/e2e/prepare.sh release
	docker load --input build/publish/etcdd-v$(VERSION)-image-amd64.tar.gz
	@$(call published,amd64) $(REPORT) release '-j $(PROCESS_JOBS) -L release-files'
	@$(call published,arm64) $(REPORT) release '-R e2e_tarball_test'

# The commands of the manual, and histories with each kind of fault.
test-release-rest: build deps-rest
	tests/e2e/prepare.sh release
	@$(REPORT) release "-j $(PROCESS_JOBS) -L 'release-(pages|histories)'"

# Uploads the results of release-files. The notes are this version's part of the changelog.
github-draft:
	cd build/publish && sha256sum --check --quiet SHA256SUMS
	awk '/^## / { wanted = $$2 == "$(VERSION)"; next } wanted' CHANGELOG.md | \
	  gh release create v$(VERSION) --draft --verify-tag --title 'etcdd $(VERSION)' \
	    --notes-file - build/publish/*

compose: image
	$(COMPOSE) up -d
	@$(COMPOSE) ps
	@echo "The console is at http://127.0.0.1:$${ETCDD_PORT1:-2379}/console/"

compose-down:
	$(COMPOSE) down --volumes

FOUND_GO = $(shell command -v go || ls /usr/local/go/bin/go 2>/dev/null)
deps-go:
	$(call install_missing,ca-certificates $(if $(FOUND_GO),,golang-go))

test-long: build deps-go
	tests/e2e/prepare.sh long
	@$(REPORT) release '-j $(PROCESS_JOBS) -L long'

# For clangd: one command for each source, and the generated headers. It compiles nothing.
compile-commands: deps
	@$(call compile,editor)
	ln -sf build/editor/compile_commands.json .

# Tests copy this file without the folder tests.
-include tests/nightly.mk

bench: deps-test release
	tests/bench/compare.sh
	tests/bench/lists.sh etcd=etcd etcdd=build/release/cmd/etcdd/etcdd
	tests/bench/kubernetes.py --nodes 5000 --seconds 60 etcd=etcd etcdd=build/release/cmd/etcdd/etcdd

# FIGURES has options, such as --sections costs; see tests/bench/figures/README.md.
figures: deps-rest release
	$(SUDO) tests/bench/figures/figures.py $(FIGURES)

fuzz: deps-test
	@$(call compile,fuzz)
	python3 -B tests/fuzz/fuzz.py run --seconds $(FUZZ_SECONDS) --jobs $(JOBS) $(FUZZ_TARGETS)

format:
	$(if $(ON_DEBIAN),@packaging/install_packages.sh clang-format git python3)
	python3 -B tests/tidy/lint.py --format

reference:
	python3 -B packaging/manual/reference.py

clean:
	rm -rf build

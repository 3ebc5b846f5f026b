# The thin front of the build; CMakePresets.json and ctest do the work.

listed = $(if $(ON_DEBIAN),$(shell packaging/packages.sh $(1)))
PACKAGES = $(call listed,packages.txt) $(if $(BUNDLED),,$(call listed,packages-libraries.txt))
# The upgrade tests run earlier releases, which load the system's libraries or are built with them.
TEST_PACKAGES = $(call listed,packages-test.txt) $(call listed,packages-libraries.txt)
UNIT_TEST_PACKAGES = curl git mold openssl python3-grpcio
# qemu loads glibc and libcurl from these.
ARM64_PACKAGES = dpkg-dev file g++-aarch64-linux-gnu libbenchmark-dev:arm64 libcurl4:arm64 qemu-user
SUDO := $(if $(filter 0,$(shell id -u)),,sudo)
JOBS ?= $(shell nproc)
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
NOT_SHORT = long|docker|slow|ecosystem|mutation|guests
# The plugin of today or the program of Debian 12, whichever is there.
COMPOSE = $$(docker compose version >/dev/null 2>&1 && echo docker compose || \
            echo docker-compose) -f docker/compose.yaml
# install_missing(packages): installs those that are not there.
IS_INSTALLED = dpkg-query -W -f='$${Status}' $$p 2>/dev/null | grep -q 'install ok installed'
# configure(preset): quiet unless it fails. It starts afresh if the libraries' source has changed.
fresh = $$(grep -sqx 'ETCDD_FIRST_STATIC:STRING=$(STATIC)' build/$(1)/CMakeCache.txt || \
           echo --fresh)
configure = out=$$(cmake --preset $(1) $(fresh) -DETCDD_WERROR=$(WERROR) -DETCDD_STATIC=$(STATIC) \
                   2>&1) || { echo "$$out"; exit 1; }
define install_missing
	@[ -n '$(ON_DEBIAN)' ] || { echo 'make $(MAKECMDGOALS) needs Debian 12 or 13. On this system,' \
	  'use make run, cluster, compose, test, tarball or image (docs/install.md).' >&2; exit 1; }
	@missing=$$(for p in $(1); do $(IS_INSTALLED) || printf '%s ' $$p; done); \
	if [ -n "$$missing" ]; then \
	  echo "installing: $$missing"; \
	  $(SUDO) apt-get update -qq && \
	  DEBIAN_FRONTEND=noninteractive \
	    $(SUDO) apt-get install -y -qq --no-install-recommends $$missing; fi
endef

.PHONY: help run cluster compose compose-down test test-slow mutation bench sanitize format clean
.PHONY: lint test-unit test-long test-ecosystem deps deps-test build release image
.PHONY: install install-names package deps-arm64 package-arm64 test-arm64 fuzz
.PHONY: compile-commands compile-alone sanitize-build deps-go test-outside-ci test-in-arm64
.PHONY: dist tarball bundle bundle-arm64 deps-dist test-dist test-tarball-arm64 test-guests
.PHONY: new-release release-files release-files-in-container github-draft lint-workflows

help:
	@echo 'make run       build and start a member on port 2379, data in ./$(DATA_DIR)'
	@echo 'make cluster   build and start three members, data and logs in ./$(CLUSTER_DIR)'
	@echo 'make compose   the same in Docker; make compose-down removes all of it, data too'
	@echo 'make install   PREFIX=$(PREFIX): programs, service, manual pages (docs/install.md)'
	@echo 'make package   Debian packages of the same, in build/packages'
	@echo 'make tarball   binaries for any Linux with glibc 2.34, in build/dist'
	@echo 'make dist      the same for amd64 and arm64; needs Docker'
	@echo 'make build     the programs and all tests, into build/release'
	@echo 'make test-unit only the unit tests, which need no other servers and no browser'
	@echo 'make test      build, and run the fast suite'
	@echo 'make test-long the integration suite: Docker, etcd, earlier releases, many faults'
	@echo 'make image     the container image etcdd:$(VERSION)'
	@echo 'make lint      the usual linters on newer files'
	@echo 'make compile-commands  compile_commands.json with every source, for clangd'
	@echo 'make test-guests  the packages and tarballs in virtual machines (tests/guests/README.md)'
	@echo 'make test-outside-ci  hours: slow tests, ecosystem, mutation, arm64, tarballs, guests'
	@echo 'make bench     compare with Debian'"'"'s etcd (about 15 minutes)'
	@echo 'make sanitize  the fast tests under ASan and UBSan, real members under TSan'
	@echo 'make fuzz      each parser under libFuzzer for FUZZ_SECONDS=$(FUZZ_SECONDS)'
	@echo 'make format    format the sources'
	@echo 'make release-files  all files that a release publishes, in build/publish; needs Docker'
	@echo 'make new-release NEW_VERSION=X.Y.Z  hours: test, build and tag a release; never pushes'

deps:
	$(call install_missing,$(PACKAGES))
	@$(if $(BUNDLED),$(call download_libraries,$$(dpkg --print-architecture)))

# These packages start services, the first on etcdd's own ports; the tests need only the programs.
WITH_SERVICES = etcd-server patroni postgresql prometheus
NEW_SERVICES = $(shell for p in $(WITH_SERVICES); do $(IS_INSTALLED) || echo $${p%-server}; done)
# make expands all lines of a recipe before it runs the first.
deps-test: deps
	$(call install_missing,$(TEST_PACKAGES))
	@$(if $(NEW_SERVICES),[ ! -d /run/systemd/system ] || \
	  $(SUDO) systemctl disable --now $(NEW_SERVICES))

build: deps-test
	@$(call configure,release)
	cmake --build --preset release -j $(JOBS)

ifneq ($(ON_DEBIAN),)
release: deps
	@$(call configure,release)
	cmake --build --preset release --target etcdd etcdd-bench etcddutl etcdd_pages -j $(JOBS)

# Tests of processes run after the others: the simulator would take their CPUs.
test: build
	@$(REPORT) release "-j $(JOBS) -LE '$(NOT_SHORT)|e2e|conformance'" \
	  "-j $(JOBS) -L 'e2e|conformance' -LE '$(NOT_SHORT)'"

test-unit: deps
	$(call install_missing,$(UNIT_TEST_PACKAGES))
	@$(call configure,release)
	cmake --build --preset release -j $(JOBS)
	@$(REPORT) release '-j $(JOBS) -L fast'

tarball: bundle
	packaging/tarball.py build/dist $(BUNDLE)
else
release: $(SERVER)

# Each container downloads its packages, so one starts only when a source has changed.
$(SERVER): $(shell find CMake* packages*.txt cmake cmd mvcc proto raft server snap wal \
                        -type f ! -name '* *')
	$(IN_CONTAINER) release
	touch $@

test test-unit:
	$(IN_CONTAINER) $@

tarball:
	$(IN_CONTAINER) tarball
	cp -R build/bookworm/dist build/
endif

run: release
	@echo 'The console is at http://127.0.0.1:2379/console/'
	exec $(call with_glibc,$(DATA_DIR)) $(SERVER) --data-dir $(DATA_DIR) --enable-console

cluster: release
	exec $(call with_glibc,$(CLUSTER_DIR)) docker/local_cluster.sh $(SERVER) $(CLUSTER_DIR)

# DESTDIR= is for who makes a package of it.
install: deps release
	cmake --install build/release --strip --prefix "$(PREFIX)"

# The programs under the names `etcd` and `etcdutl`, too.
install-names: install
	cmake --install build/release --prefix "$(PREFIX)" --component names
	cmake --install build/release --prefix "$(PREFIX)" --component unit_name

package: deps release
	$(call install_missing,dpkg-dev file)
	cpack --config build/release/CPackConfig.cmake -B build/packages

# These add an architecture to dpkg, and need Debian 12: run them through packaging/in_debian.sh.
deps-arm64:
	@[ -n '$(BUNDLED)' ] || \
	  { echo 'Needs Debian 12: packaging/in_debian.sh bookworm $(MAKECMDGOALS)'; exit 1; }
	$(SUDO) dpkg --add-architecture arm64
	$(call install_missing,$(filter-out libbenchmark-dev,$(PACKAGES)) $(ARM64_PACKAGES))
	@$(call download_libraries,arm64)

package-arm64: deps-arm64
	@$(call configure,arm64)
	cmake --build --preset arm64 --target etcdd etcdd-bench etcddutl etcdd_pages -j $(JOBS)
	cpack --config build/arm64/CPackConfig.cmake -B build/packages

test-arm64: deps-arm64
	$(call install_missing,$(UNIT_TEST_PACKAGES))
	@$(call configure,arm64)
	cmake --build --preset arm64 -j $(JOBS)
	@$(REPORT) arm64 '-j $(JOBS)'

# mmdebstrap is for docker/base-image.sh, where no registry is in reach.
deps-dist: deps-go
	$(call install_missing,binutils mmdebstrap python3)

bundle: override STATIC = ON
bundle: deps-dist $(if $(ON_DEBIAN_12),deps)
ifeq ($(ON_DEBIAN_12),)
	$(IN_CONTAINER) bundle
else
	@$(call configure,release)
	cmake --build --preset release --target etcdd_bundle -j $(JOBS)
	@python3 -B packaging/pending_updates.py $(BUNDLE)/sbom.cdx.json
endif

bundle-arm64: deps-arm64
	@$(call configure,arm64)
	cmake --build --preset arm64 --target etcdd_bundle -j $(JOBS)
	@python3 -B packaging/pending_updates.py build/arm64/bundle/sbom.cdx.json

dist: bundle
	@[ "$$(uname -m)" = x86_64 ] || { echo 'make dist needs amd64; use make tarball'; exit 1; }
	packaging/in_debian.sh bookworm bundle-arm64 JOBS=$(JOBS)
	packaging/tarball.py build/dist $(BUNDLE) build/bookworm/arm64/bundle

# The tarballs of `make dist`; that of arm64 under qemu.
test-dist: dist deps-test
	ETCDD_TARBALL=build/dist/etcdd-v$(VERSION)-linux-amd64.tar.gz tests/e2e/run.py tarball_test
	cp build/dist/etcdd-v$(VERSION)-linux-arm64.tar.gz build/bookworm/
	packaging/in_debian.sh bookworm test-tarball-arm64

test-tarball-arm64:
	$(call install_missing,binutils libc6-arm64-cross libgcc-s1-arm64-cross openssl python3 qemu-user)
	ETCDD_TARBALL=build/etcdd-v$(VERSION)-linux-arm64.tar.gz tests/e2e/run.py tarball_test

# build_image(tarball, more options): without a tarball, the Dockerfile builds one.
build_image = base=$$(docker/base-image.sh) && docker build --build-arg BASE_IMAGE="$$base" \
  $(if $(1),--build-arg TARBALL=$$(echo $(1))) $(2) \
  --build-arg JOBS=$(JOBS) --build-arg ETCDD_SOURCE_STAMP="$$(packaging/version.sh)" \
  --build-arg ETCDD_DEBIAN_MIRROR --build-arg ETCDD_DEBIAN_SECURITY_MIRROR \
  --label org.opencontainers.image.version=$(BUILD_VERSION) \
  -f docker/Dockerfile -t etcdd:$(VERSION) -t etcdd:latest .

image: $(if $(ON_DEBIAN),bundle)
	$(if $(ON_DEBIAN),rm -rf build/image && packaging/tarball.py build/image $(BUNDLE))
	$(call build_image,$(if $(ON_DEBIAN),build/image/*.tar.gz))

new-release:
	python3 -B packaging/new_release.py $(NEW_VERSION)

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
	$(call build_image,build/image/*.tar.gz,--no-cache)
	docker run --rm etcdd:$(VERSION) etcdd --version | grep -Fx 'etcdd Version: $(BUILD_VERSION)'
	docker save --output build/publish/etcdd-v$(VERSION)-image-amd64.tar etcdd:$(VERSION)
	gzip --no-name build/publish/*.tar
	git archive --prefix=etcdd-v$(VERSION)/ -o build/publish/etcdd-v$(VERSION)-sources.tar.gz HEAD
	cd build/publish && chmod a+r etcd* && sha256sum etcd* >SHA256SUMS

release-files-in-container: bundle package
	packaging/tarball.py build/publish $(BUNDLE) build/arm64/bundle
	python3 -B packaging/release_files.py build/publish build/packages/*.deb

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

# What takes minutes, Docker, or programs that must be built first: etcd and earlier releases.
test-long: build deps-go
	tests/e2e/prepare.sh
	@$(REPORT) release "-j $(JOBS) -L 'long|docker'"

# For clangd: one command for each source, and the generated headers. It compiles nothing.
compile-commands: deps
	@$(call configure,editor)
	cmake --build --preset editor
	ln -sf build/editor/compile_commands.json .

# clang-format, clang-tidy, shellcheck, flake8, tsc and eslint on files that are new since 7bcdc80.
lint: deps-test compile-commands lint-workflows
	python3 -B tests/tidy/lint.py

lint-workflows: deps-go
	cd tests/tidy/actionlint && ../../go.sh tool actionlint

# `lint` does this only for the sources that have changed since the last release.
compile-alone: deps-test compile-commands
	python3 -B tests/tidy/lint.py --compile-all-alone

# The tests that .ci/run leaves out. A part that fails does not stop the others.
test-outside-ci: build
	$(MAKE) --no-print-directory --keep-going -j1 test-slow test-ecosystem mutation test-in-arm64 \
	  test-dist test-guests compile-alone

# The long forms of tests, and tests that depend on the machine's speed.
test-slow: build deps-go
	@$(REPORT) release '-L slow'

# More programs that people run on etcd; installs them.
test-ecosystem: build deps-go
	@$(REPORT) release '-L ecosystem'

# Virtual machines, one test at a time. The arm64 test reads its tarball from build/dist.
test-guests: build package dist deps-go
	$(call install_missing,$(call listed,packages-guests.txt))
	@$(REPORT) release '-j 1 -L guests'

# Breaks raft/ rule by rule: would its tests notice?
mutation: deps-test
	@$(call configure,release)
	cmake --build --preset release --target raft_test -j $(JOBS)
	@$(REPORT) release '--verbose -L mutation'

test-in-arm64: deps-test
	packaging/in_debian.sh bookworm test-arm64

bench: deps-test release
	tests/bench/compare.sh
	tests/bench/lists.sh etcd=etcd etcdd=build/release/cmd/etcdd/etcdd
	tests/bench/kubernetes.py --nodes 5000 --seconds 60 etcd=etcd etcdd=build/release/cmd/etcdd/etcdd

# CMakePresets.json says what is built and run.
sanitize-build: deps-test
	@$(call configure,asan-ubsan)
	cmake --build --preset asan-ubsan -j $(JOBS)
	@$(call configure,tsan)
	cmake --build --preset tsan -j $(JOBS)

sanitize: sanitize-build
	@$(REPORT) asan-ubsan '-j $(JOBS)'
	@$(REPORT) tsan '-j $(JOBS)'

fuzz: deps-test
	@$(call configure,fuzz)
	cmake --build --preset fuzz -j $(JOBS)
	python3 -B tests/fuzz/fuzz.py run --seconds $(FUZZ_SECONDS) --jobs $(JOBS) $(FUZZ_TARGETS)

format:
	git ls-files '*.cc' '*.h' | xargs clang-format -i

clean:
	rm -rf build

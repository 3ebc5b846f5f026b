name: Test

on:
  pull_request:
  push:
    branches: [main]
  workflow_call:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      # On Ubuntu, make runs this in a Debian 12 container. With CI=true, an unexpected skip fails
      # the run, so the container needs the right to mount file systems and to create namespaces.
      - run: make test-all WERROR=ON
        env:
          ETCDD_DOCKER_OPTIONS: --privileged --env CI=true
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: failures-${{ github.run_attempt }}
          path: build/bookworm/failures
          if-no-files-found: ignore
          retention-days: 7

  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          # The history tells which files are new.
          fetch-depth: 0
          persist-credentials: false
      - run: make lint

  sanitize:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      # Ubuntu uses 32 random bits in an address. The sanitizers of clang 14 crash above 28.
      - run: sudo sysctl -w vm.mmap_rnd_bits=28
      - run: make sanitize WERROR=ON
        env:
          ETCDD_DOCKER_OPTIONS: --privileged --env CI=true
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: sanitizer-failures-${{ github.run_attempt }}
          path: build/bookworm/failures
          if-no-files-found: ignore
          retention-days: 7

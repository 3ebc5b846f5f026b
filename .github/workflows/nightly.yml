name: Nightly

on:
  schedule:
    - cron: '17 1 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - id: list
        run: echo "parts=$(make nightly-parts | jq -cR 'split(" ")')" >>"$GITHUB_OUTPUT"

  part:
    needs: list
    name: ${{ matrix.part }}
    runs-on: ubuntu-24.04
    # A test that hangs is repeated once, and the report comes only after that.
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    # The tests mount file systems, create namespaces and start containers of their own.
    container:
      image: debian:12
      options: --privileged --init
      volumes:
        - /var/lib/docker
    steps:
      - run: >-
          apt-get update && apt-get install -y --no-install-recommends
          ca-certificates docker.io docker-compose git make procps
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory '*'
      # Ubuntu uses 32 random bits in an address. The sanitizers of clang 14 crash above 28.
      - run: sysctl -w vm.mmap_rnd_bits=28
      # A cgroup with processes of its own cannot limit the memory or the disks of its children.
      - name: Move the processes out of the container's root cgroup
        run: |
          cd /sys/fs/cgroup && mkdir job
          xargs -n 1 <cgroup.procs >job/cgroup.procs || true
          sed 's/[a-z_]\+/+&/g' cgroup.controllers >cgroup.subtree_control
      # The runner's own engine would look for the tests' files outside this container.
      - name: Start a Docker engine
        run: |
          export DOCKER_HOST=unix:///run/inner-docker.sock
          echo "DOCKER_HOST=$DOCKER_HOST" >>"$GITHUB_ENV"
          setsid -f dockerd --host "$DOCKER_HOST" >/var/log/dockerd.log 2>&1
          timeout 60 sh -c 'until docker info >/dev/null 2>&1; do sleep 1; done'
      - run: make test-nightly PARTS="$PART"
        env:
          PART: ${{ matrix.part }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: failures-${{ matrix.part }}-${{ github.run_attempt }}
          path: build/failures
          if-no-files-found: ignore
          retention-days: 7

---
# The live tests, with one job for each group of tests/groups.yaml.
name: Test groups

"on":
  schedule:
    - cron: "17 1 * * 6"
  workflow_dispatch:

permissions:
  contents: read

env:
  LABTOOL_SOURCE: build
  LABTOOL_CACHE: /home/runner/labtool-cache

jobs:
  # The tests use source-built binaries, so build them once for all jobs.
  core:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/set-up-tests
      - run: ./lab test core
      - uses: actions/cache/save@v5
        with:
          path: ${{ env.LABTOOL_CACHE }}
          key: binaries-${{ github.run_id }}

  group:
    name: ${{ matrix.group }}
    needs: core
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        group:
          - ha
          - verify
          - nodes
          - images
          - settings
          - drift
          - kubeadm
          - etcd
          - drill
          - certs
          - saves
          - compatibility
          - upgrade
          - conformance
          - ssh
          - vm
          - cni
          - runtimes
          - addons
          - learn
          - observe
          - packaging
          - engines
          - stock-host
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          fetch-depth: 0  # for the earlier releases
      - uses: ./.github/actions/set-up-tests
      - uses: ./.github/actions/install-podman
        if: matrix.group == 'engines'
      - uses: actions/cache/restore@v5
        with:
          path: ${{ env.LABTOOL_CACHE }}
          key: binaries-${{ github.run_id }}
      # Some tests install their own tools, such as QEMU, or are skipped without root. Git rejects
      # another user's checkout.
      - name: Run the tests as root
        run: |
          trap 'sudo chown -R "$USER:" .' EXIT
          sudo chown -R root: . "$LABTOOL_CACHE"
          sudo --preserve-env=LABTOOL_CACHE env "PATH=$PATH" ./lab test ${{ matrix.group }} \
            --ignore tests/e2e/training/scenarios/test_first_solutions.py  # the self-tests include these
      - uses: actions/upload-artifact@v6
        if: always()
        with:
          name: results-${{ matrix.group }}
          path: reports/tests/

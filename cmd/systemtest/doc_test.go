// Package systemtest tests holon as a whole. Most tests start real nodes as processes, use them through the public API, the admin port
// and the commands, and inject faults such as kills, full disks and network cuts. The package has no code apart from its tests.
//
// # Files
//
// A file of tests is named subject_aspect_test.go. The subjects are:
//
//   - accounts: sessions, API keys and permissions
//   - admin: the admin port, the console, and the commands that inspect a node
//   - api: the public API compared with its OpenAPI document
//   - backup, restore: taking backups, and recovering from them
//   - bench: the benchmarks of docs/performance.md
//   - cluster: joining, certificates, secrets, draining and placements
//   - config: validation of settings
//   - database: nodes on PostgreSQL
//   - deploy: the files for Docker Compose and Kubernetes, and socket activation
//   - dev: holon new, dev, demo and chaos
//   - docs: the commands that the manual shows, run as written
//   - events: the commands for events and schedules, and streams of events
//   - flows: a checkout under kills, moves, restores and changes of its code
//   - gateway: routes, proxying and invalid requests
//   - monitoring: metrics, traces, alerts and dashboards
//   - move: moving a module between running nodes
//   - node: one node's start, stop, restarts, disk and overload
//   - program: a team's own program and modules
//   - registry: leases and watches
//   - releases: upgrades from earlier releases, and their data
//
// Files that begin with support_ have shared fixtures and no tests. The folder interop is a separate Go module, with tests against other
// people's software.
//
// # Fixtures
//
// The test binary is also the tested program: TestMain runs it as holon, and under other names as variants with more modules.
//
//   - start runs a node and returns its process. splitCluster is three nodes in one data dir.
//   - apiClient sends HTTP requests to a node.
//   - runCLI runs a command in the test's process, and runHolon as a separate process.
//   - orderLoad places orders during a fault, and then checks that none is lost or doubled.
//   - operator runs the commands under a heading of the docs while an orderLoad runs.
//   - machine is a network namespace in which nodes use their default ports.
//   - databaseCluster, moveCluster and registryCluster are clusters for the tests of those subjects.
//   - platform stands in for Kubernetes or Docker.
//
// # Running a test
//
//	go test -v -run 'TestDataSurvivesKill$' ./cmd/systemtest
//
// The flag -short skips the slow tests. HOLON_TEST_DEEP=1 adds their variants. HOLON_TEST_LONG=1 also adds the longest tests, and makes
// others more thorough. HOLON_TEST_BINARY names another binary for the nodes. Some tests need Linux, root, PostgreSQL or another tool, and
// are skipped without it. CONTRIBUTING.md has more.
package systemtest

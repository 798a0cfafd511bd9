// Package dev implements the command dev. It runs a program from its source, and rebuilds and restarts the program whenever the source
// changes.
//
// The command needs the go command, on Linux or macOS. It takes the flags, variables and configuration file of the command run, and uses
// the same data dir. No process outlives dev, even after kill -9.
//
// # What dev builds
//
// The command builds the main package that it was started from, with the same build tags. An installed "holon dev" builds the package in
// the current folder, or the package that its argument names. The binary goes into the folder holon-dev of the user's cache folder
// (~/.cache on Linux), which may be deleted at any time.
//
// When a contract's package changes, dev first runs the package's directive "go:generate go run holon/cmd/generate". It runs no other
// generator.
//
// # What dev watches
//
// A change to these files starts a build:
//   - Go files, also in new folders and behind symbolic links;
//   - the files that a go:embed directive names, such as migrations;
//   - go.mod, go.sum and go.work;
//   - the configuration file, and a new holon.yaml;
//   - the same files in the Go modules of the workspace, and in Go modules that a replace directive points to a folder.
//
// A change to these files does not:
//   - _test.go files and testdata;
//   - the data dir, logs and all other files, including the swap files and backups of editors;
//   - files in node_modules, and in folders whose names begin with a dot or an underscore;
//   - other nested Go modules.
//
// A build begins when no file has changed for 0.1 s. A change during a build cancels that build and begins another. If the binary and the
// configuration come out the same, the program keeps running.
//
// # What clients see
//
// The command holds the API port and passes it to each new process, so no connection is refused.
//   - During a build, requests go to the running build. If no build runs, requests wait.
//   - During a restart, requests wait for the new process. The old process has 5 s to finish its requests, and is then killed, which cuts
//     off streams. The setting lb_grace is not used.
//   - If the generator or the compiler fails, or the configuration is wrong, the last good build keeps serving.
//   - If there is no such build, or the program fails at its start or crashes later, requests get 503 program_not_running. That response
//     is plain HTTP, so a client that expects TLS gets a handshake error instead.
//
// The line "dev: ready" gives the times of each round. For the program of "holon new program", on two cores with a warm build cache, a
// change took a median of 2.9 s, and a request waited at most 0.2 s. With --split, these times were 5.3 s and 2.4 s. None of about 1,700
// requests failed in either case.
//
// # A process for each module
//
// With --split, every call and event between modules crosses the network. Each line of the log begins with its module.
//   - Each build reports its own modules, so a new module gets a process. The flag --modules selects some of the modules.
//   - Each node has its module's name, and commands find the nodes in the data dir: "log-level debug --node user".
//   - The nodes use free ports of 127.0.0.1, and join no other cluster. The settings name, join, listen, advertise and bundle, and the
//     node and gossip addresses, are not used. Their flags are refused.
//   - The gateway's node gets http.addr, admin.addr and health.addr, and so has the usual console. A module's metrics are in /metrics of
//     the module's own node, whose start-up output shows its admin port.
//   - If a node other than the gateway's is killed, the other nodes continue without that node until the next change.
//
// # Implementation
//
//   - dev.go has the main loop: generate, build, restart, and wait for the next change.
//   - sources.go lists the files that the program depends on, and watch.go waits until one of them changes.
//   - build.go runs the go command. Each new binary then reports its modules and addresses as a [StartupPlan].
//   - nodes.go starts and stops the program's nodes with package process: one node, or one for each module with --split.
//   - socket.go keeps the API port open across restarts, and responds with 503 while no node runs.
//   - output.go keeps the output of dev and of the nodes from mixing.
//
// The command acts as a service manager. It passes the socket to the node as systemd does, so a node needs no development mode. It
// stops the old process before it starts the new process, because both need the locks of the data. The cost is that requests wait
// during the restart.
package dev

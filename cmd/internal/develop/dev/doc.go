// Package dev implements the command dev. It runs a program from its source, and rebuilds and restarts the program whenever the source
// changes.
//
// docs/reference/dev.md says what the command builds and watches, and what clients see.
//
// # Implementation
//
//   - dev.go has the main loop: generate, build, restart, and wait for the next change.
//   - sources.go lists the files that the program depends on, and watch.go waits until one of them changes.
//   - build.go runs the go command. Each new binary then reports its modules and addresses as a [StartupPlan].
//   - nodes.go starts and stops the program's nodes with package process: one node, or one for each module with --split.
//   - socket.go keeps the API port open across restarts, and responds with 503 while no node runs.
//   - output.go keeps the output of dev and of the nodes from mixing, and banner.go joins the banners of the nodes of --split.
//
// The command acts as a service manager. It passes the socket to the node as systemd does, so a node needs no development mode. It
// stops the old process before it starts the new process, because both need the locks of the data. The cost is that requests wait
// during the restart.
package dev

// Package process runs nodes and other commands as child processes. The commands dev, demo and chaos use it, and so do the tests.
//
//   - [Child] starts a process, signals, freezes or stops it, and reports its exit.
//   - [Child.AwaitNodeStatus] waits until a child that runs a node has started, and returns the node's addresses.
//   - [Group] ensures that children and their temporary files do not outlive this process, not even after kill -9.
//   - [LineWriter] splits the output of a child into lines.
//
// The package learns about a node only from its data dir and its admin port, so it works with any program and any release.
//
// Package fleet builds on it to run a temporary cluster for demo and chaos. Package nodetest builds on it for tests.
package process

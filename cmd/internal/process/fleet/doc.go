// Package fleet runs a temporary cluster on this machine, for the commands demo and chaos. The nodes are child processes of the
// current binary. They listen on free loopback ports, and keep their data in a temporary folder.
//
//   - [Fleet] owns the folder and the nodes. Its Close leaves no process, file or database schema behind.
//   - [Node] starts, stops and kills one node, and records its crashes. Package process runs the process itself.
//   - [Settings] are the nodes' settings. They omit everything that could reach a real database, broker or mail server.
//   - [Fleet.DelayNetwork] and [Fleet.CutNetwork] inject network faults (network_faults.go). The fleet sends them to each node's
//     standard input, and [NetworkSimulator] applies them inside the node (network_simulator.go).
//   - On PostgreSQL, each fleet has schemas of its own (schemas.go).
//
// # Cleaning up
//
// Each node runs the hidden command fleet-node. The nodes share a process group with a shell that waits for the end of a pipe (see
// process.Group). If the parent is killed, the shell kills the group, including frozen nodes, and removes the folder. The user's load
// command for chaos gets such a group too, as do the processes of "holon dev".
//
// On PostgreSQL, each fleet has a random database_prefix. The fleet checks that the role may create schemas, and drops its schemas at
// the end. After kill -9 the schemas remain.
//
// # Settings
//
// The nodes get a copy of the file from --config, in which top-level keys such as database and outlets are renamed so that no node
// reads them, unless --use names them. Of the node's own settings, only strict, ca_file, guarded_modules, delivery and log are kept.
// Empty variables turn off TLS, ACME and the mail server, even if the program's code sets them.
//
// # Network faults
//
// Delays and cuts are simulated inside the nodes, below TLS. That needs no root, and a proxy on loopback could not tell which node has
// dialed. The cost is that gossip packets are cut but not delayed, and that the kernel's own timeouts never fire. Nodes of "holon run"
// have no simulator.
//
// For a delay, the node that dialed a connection holds the data of each direction for half of the round-trip time. Below 10 ms it holds
// only the incoming data, for the whole time, which is more exact. The node reads ahead, so that delays do not add up. On Linux it
// sleeps on a kernel timer.
//
// For a cut, the node that dialed holds both directions until the link is restored. A new dial times out, and the receiver drops gossip
// packets.
package fleet

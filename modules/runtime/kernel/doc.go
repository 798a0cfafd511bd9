// Package kernel runs the declarations of package modules on a node. The parts of that package fill in a [Module], which authors hold as
// a [Sealed]. The kernel's tests are in that package, because they use its parts.
//
// # How a declaration becomes a running module
//
// A module's parts are plain data (package wiring), and parts.go says what each of them adds to a running module. [Complete] derives
// what follows from the parts (infer.go).
//
// A [Placement] lists the program's modules, and names the ones that this node runs. [Placement.Wire] validates the declarations
// (validate.go), and turns each module's implementation and routes into an fx scope that contains the clients of the
// modules that it needs (placement.go).
//
// The layout then decides where each scope is wired (layout.go). An implementation normally gets an fx.App of its own, so that its module
// can restart or move while the node keeps running, and works alike in every placement. The gateway, the routes, and modules that take a
// *prometheus.Registry are wired into the node's graph, and cannot restart or move. wiring_errors.go turns the errors of fx into advice.
//
// The kernel cannot see what an author's own fx option takes. Such an option gets the values of its module, the node's values that
// modules.New lists, and the clients of the modules in Needs.
//
// Wiring an implementation calls its constructors, and yields a run: one lifetime of the module, with its own database, handlers, outbox and
// runners (factory.go, run.go). Nothing has been opened or started at this point.
//
// The node then calls the steps of the [Host] in order (host.go). They lock the databases, compare the release with their
// records and open them (releases.go), start each module after the modules that it needs, and finally start the delivery of events. A stop undoes the steps in reverse order. A restart discards the
// module's run and wires a new one, and a move does the same on two nodes (move.go). The [StatusTable] reports the state of each
// module.
//
// # Restarts and moves
//
// A node remains the home of a module that it restarts, so no other node can take the module in between. Callers keep trying that node,
// so the module's return does not depend on gossip (see package rpc). A module's database is open for one run only. On PostgreSQL,
// closing it replaces the connections of the node's pool, so the other modules reconnect.
//
// A move is a restart whose next run is on another node. At its start, a node inspects the fx options of the modules that it does not
// run, and keeps the node's values that these modules need (unplaced.go). It runs none of their code.
//
// [Host.Prepare] wires a run on the target node. A peer reads a node's methods only in the handshake, so the target then makes its
// peers reconnect, which fails no call. All this happens before the pause. [Host.Hold] then stops the module on the source node, in an
// order that keeps the pause short:
//
//  1. Schedules, inlets, the relay and the event handlers stop, while calls are still served. An event handler on any node may call the
//     module, and would otherwise wait for a move that waits for the handler.
//  2. New requests and calls wait. Running calls have 1.5 s to finish, and a long poll learns of that from rpc.Link.Withdrawn. If they
//     do not finish, the same run resumes all its work, and the error names the methods.
//  3. Streams end, the runners and hooks stop, and the database closes.
//
// Both nodes stay ready during a move. The source's health check ignores the held module for 10 s, and the target reports the module
// only when its start has ended. A node wakes its relays whenever the instances of a subscriber's module change, so events follow
// without delay.
//
// # Design choices
//
// Only the kernel names fx value groups. A group's tag is a string, and a misspelled tag yields an empty group without an error.
// Modules use parts such as modules.Database and modules.Run instead. The cost is that a new kind of group needs a change to the
// kernel. Fx provides the members of a group in random order, so the kernel sorts the modules itself.
//
// The kernel finds out which interfaces of a contract a client implements by looking at a client. A module therefore declares no
// interfaces, and hand-written clients work too. The cost is that a module's Client constructor runs a few more times at the start.
//
// The kernel imports no module and opens no port. It treats two module names specially: the gateway's node serves the routes of all
// modules, and a program's middleware wraps neither the gateway nor the registry.
package kernel

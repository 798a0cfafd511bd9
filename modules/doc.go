// Package modules lets an author declare a module, and contains the kernel that runs such declarations on a node.
//
// # For module authors
//
// A module is a value of type [Module]. [New] makes one from a contract, and [FromHTTP] from an existing http.Handler. New and
// [Module.With] take the module's constructors, and these options:
//   - [Serve] serves the methods of the module's contract, and [Routes] adds HTTP routes.
//   - [Database] gives the module a database and an outbox for events. [Adopt] does that for tables that exist.
//   - [On] and [Job] handle events.
//   - [Run] and [Schedules] do work in the background.
//
// These options give more control, and can also stand in the field Offer of a Module that is written out:
//   - [Methods] and [Storage] are the basis of Serve and Database.
//   - [Subscriptions] and [Watches] receive events, and [ProvideState] corrects subscribers after a restore.
//   - [CallMiddleware] and [EventMiddleware] wrap the module's handlers.
//
// Constructors can take a [Node], which describes the process. A program adjusts the modules in its list with [Module.Grant],
// [Module.Allow] and [Middleware]. docs/recipes.md has examples, and docs/reference.md lists the names that an author
// needs.
//
// # How a declaration becomes a running module
//
// The other exported names are holon's machinery, which package cmd, the gateway and package modulestest use.
//
// A [Placement] lists the program's modules, and names the ones that this node runs. [Placement.Wire] completes the declarations
// (infer.go), validates them (validate.go), and turns each Offer and each Surface into a part. A part is an fx scope that contains the
// clients of the modules that it needs (placement.go).
//
// The layout then decides where each part is wired (layout.go). An Offer normally gets an fx.App of its own, so that its module can
// restart or move while the node keeps running. The gateway, the Surfaces, and modules that share a value are wired into the node's
// graph. wiring_errors.go turns the errors of fx into advice for the author.
//
// Wiring an Offer calls its constructors, and yields a run: one lifetime of the module, with its own database, handlers, outbox and
// runners (factory.go, run.go). Nothing has been opened or started at this point.
//
// The node then calls the steps of the [Host] in order (host.go). They lock and open the databases, start each module after the
// modules that it needs, and finally start the delivery of events. A stop undoes the steps in reverse order. A restart discards the
// module's run and wires a new one, and a move does the same on two nodes (move.go). The [StatusTable] reports the state of each
// module.
//
// The kernel imports no module and opens no port. It treats two module names specially: the gateway's node serves the routes of all
// modules, and a program's middleware wraps neither the gateway nor the registry.
package modules

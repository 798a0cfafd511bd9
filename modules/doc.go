// Package modules declares modules. [New] takes a module's contract, followed by its constructors and parts:
//
//	func Module() modules.Module {
//		return modules.New(stock.Contract, newService,
//			modules.Serve(NewClient, Methods[*service]),
//			modules.Routes(addRoutes),
//			modules.Database(migrations),
//			modules.On(sale.WasMade, (*service).countSale))
//	}
//
// Parts add up, in any order. Each has an example in example_test.go.
//   - Calls: [Serve] serves the contract's methods. To call a module, take its interface in a constructor; see also [Uses] and [Needs].
//   - HTTP: [Routes] adds typed routes, and [Handler] a plain http.Handler. [Feed] supplies the events for a stream.
//   - Data: [Database] gives the module a database and an outbox. [Adopt], [Isolation] and [ReplyTable] fit it to what exists.
//     [SharedCommits] lets its handlers and writes share transactions. [DeletesAccounts] erases an account's stored replies in all modules.
//   - Events: [On] handles an event in a transaction, and [Job] outside of one. [Subscribe] gives them a name, a time limit, concurrency,
//     retries and replay. [OnParked] reacts when they give up. [Watch] and [Missed] run on every instance. [Forget] and
//     [ProvideState] correct data after a restore. [NeedsValues] names the context values that handlers and flows need.
//   - Work in several steps: [Flow] finishes it or undoes it, and [Signal] lets it wait for an event.
//   - Brokers: [Public], [Inbound] and [InboundAdapter] say which events may leave and enter the program.
//   - Background work: [Run], [Schedules] and [StopTimeout].
//   - Operators: [About], [Settings], and Commands of package holon/cmd.
//   - Middleware: [CallMiddleware], [EventMiddleware] and [RouteMiddleware].
//
// A program adjusts the modules in its list with [Module.With], [Module.Grant], [Module.Allow] and [Middleware]. docs/modules.md is the
// guide.
package modules

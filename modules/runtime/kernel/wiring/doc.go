// Package wiring adds to fx the features that the kernel needs and that fx's API lacks. It is part of holon's machinery, and does not
// depend on package modules.
//
//   - [Provide], [List] and the like make options that hold a module's parts as plain data. [Contribute] lets parts add up.
//   - [InspectOptions] finds out which values fx options take and provide, without running a constructor. The resulting [Usage] also
//     helps to explain fx's errors.
//   - [Values] passes values from one fx.App to another.
//   - [Lifecycle] and [Shutdowner] replace fx's own, so that one module can start and stop without the others.
//   - [SortByDependencies] computes the order in which modules start.
//
// The kernel must know which modules share a provider. Fx reveals what a constructor takes only by running it, and reports no error for
// a missing optional value. So InspectOptions reads the signatures of the parts' functions. Only for raw fx options does it depend on
// fx's private types (raw.go), and [CheckFxVersion] refuses a version of fx that has changed them.
package wiring

// Package wiring adds to fx the features that the kernel needs and that fx's API lacks. It is part of holon's machinery, and does not
// depend on package modules.
//
//   - [Provide], [List] and the like make options that hold a module's parts as plain data. [Contribute] lets parts add up.
//   - [InspectOptions] finds out which values parts take and provide, without running a constructor. The resulting [Usage] also
//     helps to explain fx's errors.
//   - [Values] passes values from one fx.App to another.
//   - [Lifecycle] and [Shutdowner] replace fx's own, so that one module can start and stop without the others.
//   - [SortByDependencies] computes the order in which modules start.
//
// The kernel must know what a module's constructors take before it runs them, and fx has no API for that. So InspectOptions reads the
// signatures of the parts' functions. Of a [Raw] option it learns only what that provides, and it ignores options that are no parts.
package wiring

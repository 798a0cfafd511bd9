// Package wiring adds to fx the features that the kernel needs and that fx's API lacks. It is part of holon's machinery, and does not
// depend on package modules.
//
//   - [InspectOptions] finds out which values fx options take and provide, without running a constructor. The resulting [Usage] also
//     helps to explain fx's errors.
//   - [Values] passes values from one fx.App to another.
//   - [Lifecycle] and [Shutdowner] replace fx's own, so that one module can start and stop without the others.
//   - [SortByDependencies] computes the order in which modules start.
//
// The kernel must know which modules share a provider. Fx reveals what a constructor takes only by running it, and reports no error for
// a missing optional value. So InspectOptions reads the options by reflection. The cost is that it depends on the names of fx's private
// types: TestInspect must pass before fx is upgraded.
package wiring

// Package wiring has what the kernel needs of fx beyond its API: it reads what options take and provide without running a constructor,
// hands values from one fx.App to another, and runs the hooks of a module. It knows no module.
package wiring

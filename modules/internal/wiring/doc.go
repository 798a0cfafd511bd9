// Package wiring has what the kernel needs of fx beyond its API: it reads what options take and provide without running a constructor,
// and hands values from one fx.App to another. It knows no module.
package wiring

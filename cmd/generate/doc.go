// Generate writes the method descriptors, the client and the handlers for the interfaces of a module's contract. Put this line into
// the contract's package:
//
//	//go:generate go run holon/cmd/generate
//
// It reads every exported interface of the package that is not marked //holon:skip, and writes two files:
//
//   - methods.gen.go in the package has a contract.Method variable for each method, and the variable methods that lists them.
//   - calls.gen.go has NewClient and Methods, for the module's declaration. It goes into the folder internal/api if there is one,
//     and otherwise into the folder NAMEfx, where NAME is the package's name.
//
// The rest of the program need not compile for that. Commit both files.
//
// docs/reference/generate.md lists the options of a method, and covers the flag -check, build tags, vendoring and hand-written modules.
package main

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
// # Interfaces
//
// The contract includes the interfaces of the same package that an exported interface embeds. An alias of an interface does not count.
// One type implements all interfaces of the contract. A constructor or a test takes only the interface that it needs, such as
// user.APIKeys instead of user.Service.
//
// # Methods
//
// A method has the form Name(context.Context, Request) (Reply, error). A comment directly above it sets options, separated by spaces:
//
//	//holon:idempotent callers=gateway,order
//
// The options are:
//
//	idempotent    a second call has no further effect, so a call may be retried
//	callers=A,B   who may call the method: module names, gateway (for routes), node (for commands), or none; by default gateway
//	name=NAME     the name on the wire, without the module prefix; by default the method's name in snake_case
//	var=NAME      the name of the contract.Method variable; by default the method's name
//	nomiddleware  no middleware wraps the handler
//
// With callers=none, only the modules that the program allows or grants may call. The default name of ListAPIKeys is list_api_keys.
//
// # Usage
//
//	go run holon/cmd/generate [-check] [folder | folder/...]...
//
// The default is the current folder. With -check it writes nothing, and fails if a file does not match the contract. It accepts
// the files that an earlier release has generated, as long as the contract is unchanged.
//
// The generator reads the files that Go would build, and heeds the build tags that it was built with. Put the tags into GOFLAGS, because
// "go generate -tags" does not pass them on.
//
// If the program vendors its dependencies, its go.mod needs this line:
//
//	tool holon/cmd/generate
//
// # If you forget a step
//
//   - A new method without go generate causes a compile error that says "run go generate ./...".
//   - A new interface without go generate causes an error at the start of a node that uses the interface.
//   - A changed option without go generate goes unnoticed by "go build" and "docker build", and the old option stays in effect. The flag
//     -check fails, and so do "make build" and the test modulestest.Generated of a new program.
//   - A method without an implementation causes a compile error that names the method.
//
// # Hand-written modules
//
// A module whose descriptors, client and handlers are written by hand keeps working. A missing handler is an error at the node's start. A
// missing rpc.Bind in the client is a warning at the start, which names the method.
//
// To switch such a module to generated code:
//
//  1. Delete its contract.Method variables, its client and its list of handlers.
//  2. Turn the fields Idempotent and Callers into //holon: options.
//  3. Add the go:generate line, and set "Methods: methods" in the module's contract.Contract.
//  4. Pass the generated functions to modules.Serve, as in modules.Serve(api.NewClient, api.Methods[*core.Core]).
//  5. Run "go generate ./...". The test modulestest.Golden shows whether the contract has changed.
//
// The methods of a major in contract.Contract.Former are never generated. Declare their contract.Method variables by hand, and append an
// rpc.Handle for each method to the result of Methods.
package main

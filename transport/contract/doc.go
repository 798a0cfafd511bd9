// Package contract describes what a module offers to others. Begin with [Contract], [Topic] and [Subscriber]; holon/cmd/generate writes the
// [Method] variables. [PrincipalOf] returns the user of a request. docs/recipes.md shows them in use, and docs/reference.md lists the names
// that an author needs.
//
// The package also has pages and idempotency keys. It only describes: transport/rpc carries calls, and transport/web serves HTTP.
package contract

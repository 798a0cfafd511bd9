// Package binding fills the input of a typed route from a request.
//
// When a route is added, [NewInput] finds out where each field comes from, and refuses a field that cannot work (input.go, check.go).
// For each request, [Input.Read] (read.go) fills the parameters (param.go) and the JSON body (body.go) or the form (form.go). One
// parser serves the path, the query, headers, cookies and forms (sent.go), and package decode validates the values. Last, Read
// calls the input's own methods Resolve (resolve.go).
//
// An input is either a method's request, whose parameters and members of the body stand side by side, or a struct in huma's style, with
// the field Body or RawBody.
package binding

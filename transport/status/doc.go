// Package status has the errors that modules return to each other and to HTTP clients. Begin with [New] and the list of [Code] values;
// [CodeOf] and [From] inspect an error. The set of codes is closed, and each maps to an HTTP status.
//
// Inside a module, wrap errors as usual. An error without a code becomes Internal when it leaves the module.
package status

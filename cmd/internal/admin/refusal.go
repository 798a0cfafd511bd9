package admin

import (
	"net/http"
	"strings"
)

// ResponseError is a node's answer that is an error, for commands that tell one kind from another.
type ResponseError struct {
	Status int
	// Code is that of the problem, and empty for an answer that is not JSON.
	Code string
	Err  error
}

func (r *ResponseError) Error() string { return r.Err.Error() }
func (r *ResponseError) Unwrap() error { return r.Err }

// NotForwardablePrefix begins the error of a node that another has asked for an unknown path. Every release says it in these words.
const NotForwardablePrefix = "nodes answer each other for"

// FromOlderRelease reports whether the node does not know the path that it was asked for.
func (r *ResponseError) FromOlderRelease() bool {
	return r.Status == http.StatusNotImplemented || r.Status == http.StatusNotFound && (r.Code == "" || strings.Contains(r.Error(), NotForwardablePrefix))
}

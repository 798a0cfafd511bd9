// Package webtest generates malformed HTTP requests, so that tests can check how a server handles them. It is for holon's own tests;
// module authors do not need it.
package webtest

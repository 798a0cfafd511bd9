package admin

import (
	"time"
)

// ConsolePath is the path of the console's web page on the admin port.
const ConsolePath = "/console/"

// ConsoleSignInCodeRequest requests a single-use sign-in code for the web console, at POST /console/code. User is the name to show in the
// audit log.
type ConsoleSignInCodeRequest struct {
	User string `json:"user"`
}

// ConsoleSignInCode is a single-use sign-in code for the web console. The browser exchanges it for a [ConsoleSessionKey].
type ConsoleSignInCode struct {
	Code      string    `json:"code"`
	ExpiresAt time.Time `json:"until"`
}

// ConsoleSessionKeyRequest is the body of POST /console/key, which exchanges the web console's sign-in code for a bearer token.
type ConsoleSessionKeyRequest struct {
	Code string `json:"code"`
}

// ConsoleSessionKey is the bearer token with which the web console authenticates. It is valid until ExpiresAt, or until the node stops.
type ConsoleSessionKey struct {
	Key       string    `json:"key"`
	User      string    `json:"user"`
	ExpiresAt time.Time `json:"until"`
}

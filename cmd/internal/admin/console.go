package admin

import (
	"time"
)

// ConsolePath is the path of the console's web page on the admin port.
const ConsolePath = "/console/"

// ConsoleCodeRequest is the body of POST /console/code. User names the console's user in the audit log.
type ConsoleCodeRequest struct {
	User string `json:"user"`
}

// ConsoleCode is a single-use code that a browser exchanges for a [ConsoleKey].
type ConsoleCode struct {
	Code      string    `json:"code"`
	ExpiresAt time.Time `json:"until"`
}

// ConsoleKeyRequest is the body of POST /console/key, which exchanges a code for a key.
type ConsoleKeyRequest struct {
	Code string `json:"code"`
}

// ConsoleKey is the bearer token that the console sends in place of the node's token. It is valid until ExpiresAt, or until the node
// stops.
type ConsoleKey struct {
	Key       string    `json:"key"`
	User      string    `json:"user"`
	ExpiresAt time.Time `json:"until"`
}

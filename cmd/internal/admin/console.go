package admin

import (
	"time"
)

// ConsolePath is the page that a browser opens on the admin port.
const ConsolePath = "/console/"

// ConsoleCodeRequest asks for a code with which a browser gets a key. User is whose console it will be, for the log.
type ConsoleCodeRequest struct {
	User string `json:"user"`
}

// ConsoleCode is good once, until then.
type ConsoleCode struct {
	Code      string    `json:"code"`
	ExpiresAt time.Time `json:"until"`
}

// ConsoleKeyRequest changes a code for a key.
type ConsoleKeyRequest struct {
	Code string `json:"code"`
}

// ConsoleKey is what a page sends as a Bearer token to the admin port, in place of the node's token. It ends then, or with the
// node's process.
type ConsoleKey struct {
	Key       string    `json:"key"`
	User      string    `json:"user"`
	ExpiresAt time.Time `json:"until"`
}

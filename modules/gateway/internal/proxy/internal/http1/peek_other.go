//go:build !linux && !darwin

package http1

import (
	"errors"
	"net"
)

// Supported is false on systems that cannot check an idle connection without blocking. Use net/http's transport there.
const Supported = false

func newIdleConnCheck(net.Conn) (func() bool, error) { return nil, errors.ErrUnsupported }

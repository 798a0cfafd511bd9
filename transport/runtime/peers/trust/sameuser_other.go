//go:build !linux

package trust

import (
	"errors"
	"net"
)

var errUserUnknown = errors.New("this system cannot report the user of the other process, so that process needs a certificate of this cluster")

func checkDialerUser(net.Conn) error   { return errUserUnknown }
func checkListenerUser(net.Addr) error { return errUserUnknown }
func checkSenderUser(net.Addr) error   { return errUserUnknown }

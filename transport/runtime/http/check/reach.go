package check

import (
	"errors"
	"net/netip"
	"syscall"
)

// ErrElsewhere is the error of [Reachable] for an address at which no service may run.
var ErrElsewhere = errors.New("its name resolves to a link-local, multicast, unspecified or metadata address")

// ec2MetadataAddr is the IPv6 address of EC2's metadata service.
var ec2MetadataAddr = netip.MustParseAddr("fd00:ec2::254")

// Reachable is the Control function for a net.Dialer that connects to registered instances. It returns ErrElsewhere for link-local,
// multicast, unspecified and metadata addresses. A registration cannot name most of these directly, but a host name may resolve to
// one, and must not give access to a cloud's metadata service such as 169.254.169.254.
func Reachable(_, address string, _ syscall.RawConn) error {
	addr, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	if ip := addr.Addr().Unmap(); ip.IsLinkLocalUnicast() || ip.IsMulticast() || ip.IsUnspecified() || ip == ec2MetadataAddr {
		return ErrElsewhere
	}
	return nil
}

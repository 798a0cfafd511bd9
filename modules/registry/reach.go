package registry

import (
	"errors"
	"net/netip"
	"syscall"
)

// ErrElsewhere is the answer for an address that no service has.
var ErrElsewhere = errors.New("its name resolves to a link-local, multicast, unspecified or metadata address")

// ec2MetadataAddr is the metadata service of EC2 over IPv6.
var ec2MetadataAddr = netip.MustParseAddr("fd00:ec2::254")

// Reachable is the Control of a net.Dialer that goes where a registration says. It refuses, with ErrElsewhere, what a
// registration cannot have as an address either, and a name may stand for all the same: a machine's own metadata service, such
// as 169.254.169.254, is nobody's business.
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

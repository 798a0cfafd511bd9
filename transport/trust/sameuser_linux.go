package trust

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
)

// The tables of this machine's sockets; those of IPv6 have some that carry IPv4.
var (
	tcpTables = []string{"/proc/net/tcp", "/proc/net/tcp6"}
	udpTables = []string{"/proc/net/udp", "/proc/net/udp6"}
)

// The states of a socket in these tables.
const (
	stateEstablished = "01"
	stateListening   = "0A"
)

var errRemotePeer = errors.New("a process on another machine needs a certificate of this cluster")

// checkDialerUser returns nil when the process that has dialled belongs to this one's user.
func checkDialerUser(c net.Conn) error {
	from, to := toAddrPort(c.RemoteAddr()), toAddrPort(c.LocalAddr())
	return checkSocketUser(tcpTables, from, func(f []string) bool {
		return f[3] == stateEstablished && parseAddr(f[1]) == from && parseAddr(f[2]) == to
	})
}

// checkListenerUser returns nil when the process that listens at an address does.
func checkListenerUser(a net.Addr) error {
	at := toAddrPort(a)
	return checkSocketUser(tcpTables, at, func(f []string) bool { return f[3] == stateListening && bindingCovers(parseAddr(f[1]), at) })
}

// checkSenderUser returns nil when the process that sends packets from an address does.
func checkSenderUser(a net.Addr) error {
	at := toAddrPort(a)
	return checkSocketUser(udpTables, at, func(f []string) bool { return bindingCovers(parseAddr(f[1]), at) })
}

// bindingCovers reports whether a socket that is bound to an address, or to all of the machine, has another for its own. One that is bound to
// 0.0.0.0 has none of IPv6: somebody else may have the port there.
func bindingCovers(bound, at netip.AddrPort) bool {
	everywhere := bound.Addr().IsUnspecified() && (bound.Addr().Is6() || at.Addr().Is4())
	return bound == at || bound.Port() == at.Port() && everywhere
}

func toAddrPort(a net.Addr) (at netip.AddrPort) {
	switch a := a.(type) {
	case *net.TCPAddr:
		at = a.AddrPort()
	case *net.UDPAddr:
		at = a.AddrPort()
	}
	return netip.AddrPortFrom(at.Addr().Unmap(), at.Port())
}

// checkSocketUser looks for the socket that is meant.
func checkSocketUser(tables []string, at netip.AddrPort, matches func(fields []string) bool) error {
	if !at.Addr().IsLoopback() {
		return errRemotePeer
	}
	// Who closes a socket has it shown as root's. It stays closed, so what is seen twice is true.
	for range 2 {
		uid, err := socketOwner(tables, at.Port(), matches)
		if err != nil {
			return fmt.Errorf("find the user of the process at %s: %w", at, err)
		}
		if uid != os.Getuid() {
			return fmt.Errorf("the process at %s belongs to user %d and this node to user %d", at, uid, os.Getuid())
		}
	}
	return nil
}

// socketOwner returns the user of the first socket that is meant. A line has "sl local_address rem_address st tx_queue:rx_queue
// tr:tm->when retrnsmt uid timeout inode"; a socket without an inode was closed.
func socketOwner(tables []string, port uint16, matches func(fields []string) bool) (uid int, err error) {
	for _, table := range tables {
		if f := findSocket(table, port, matches); f != nil {
			return strconv.Atoi(f[7])
		}
	}
	return 0, fmt.Errorf("its socket cannot be seen in %s", strings.Join(tables, " or "))
}

// findSocket returns the fields of the first open socket on a port that is meant, or nil. It reads no further than it must: a busy
// machine has tens of thousands of sockets, and the kernel writes the listeners first.
func findSocket(table string, port uint16, matches func(fields []string) bool) []string {
	file, err := os.Open(table)
	if err != nil {
		return nil
	}
	defer func() { _ = file.Close() }() // it was only read
	onPort := fmt.Appendf(nil, ":%04X ", port)
	for lines := bufio.NewScanner(file); lines.Scan(); {
		if !bytes.Contains(lines.Bytes(), onPort) {
			continue
		}
		if f := strings.Fields(lines.Text()); len(f) >= 10 && f[9] != "0" && matches(f) {
			return f
		}
	}
	return nil
}

// parseAddr reads an address as the kernel writes it: words of the machine's byte order, and the port.
func parseAddr(text string) netip.AddrPort {
	hexAddr, port, _ := strings.Cut(text, ":")
	number, err := strconv.ParseUint(port, 16, 16)
	if err != nil || len(hexAddr)%8 != 0 {
		return netip.AddrPort{}
	}
	var raw []byte
	for ; hexAddr != ""; hexAddr = hexAddr[8:] {
		chunk, err := strconv.ParseUint(hexAddr[:8], 16, 32)
		if err != nil {
			return netip.AddrPort{}
		}
		raw = binary.NativeEndian.AppendUint32(raw, uint32(chunk))
	}
	addr, _ := netip.AddrFromSlice(raw)
	return netip.AddrPortFrom(addr.Unmap(), uint16(number))
}

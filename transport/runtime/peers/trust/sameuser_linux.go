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

// The kernel's tables of this machine's sockets. The IPv6 tables also list sockets that carry IPv4.
var (
	tcpTables = []string{"/proc/net/tcp", "/proc/net/tcp6"}
	udpTables = []string{"/proc/net/udp", "/proc/net/udp6"}
)

// The codes for socket states in the kernel's socket tables under /proc/net.
const (
	stateEstablished = "01"
	stateListening   = "0A"
)

var errRemotePeer = errors.New("a process on another machine needs a certificate of this cluster")

// checkDialerUser returns nil if the process that dialed the connection runs as the same user as this process.
func checkDialerUser(c net.Conn) error {
	from, to := toAddrPort(c.RemoteAddr()), toAddrPort(c.LocalAddr())
	return checkSocketUser(tcpTables, from, func(f []string) bool {
		return f[3] == stateEstablished && parseSocketTableAddr(f[1]) == from && parseSocketTableAddr(f[2]) == to
	})
}

// checkListenerUser returns nil if the process that listens at the address runs as the same user as this process.
func checkListenerUser(a net.Addr) error {
	at := toAddrPort(a)
	return checkSocketUser(tcpTables, at, func(f []string) bool {
		return f[3] == stateListening && socketReceivesTrafficFor(parseSocketTableAddr(f[1]), at)
	})
}

// checkSenderUser returns nil if the process that sends packets from the address runs as the same user as this process.
func checkSenderUser(a net.Addr) error {
	at := toAddrPort(a)
	return checkSocketUser(udpTables, at, func(f []string) bool { return socketReceivesTrafficFor(parseSocketTableAddr(f[1]), at) })
}

// socketReceivesTrafficFor reports whether a socket with the local address bound receives the traffic for the address target. A
// wildcard address covers its port on all addresses. The exception is 0.0.0.0, which covers no IPv6 address: another user may have the
// same port there.
func socketReceivesTrafficFor(bound, target netip.AddrPort) bool {
	everywhere := bound.Addr().IsUnspecified() && (bound.Addr().Is6() || target.Addr().Is4())
	return bound == target || bound.Port() == target.Port() && everywhere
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

// checkSocketUser returns nil if at is a loopback address, and the matching socket belongs to this process's user.
func checkSocketUser(tables []string, at netip.AddrPort, matches func(fields []string) bool) error {
	if !at.Addr().IsLoopback() {
		return errRemotePeer
	}
	// Read the owner twice, because the kernel briefly shows a closing socket as owned by root. Such a socket is gone at the second
	// read, so two equal results are reliable.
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

// socketOwner returns the uid of the first matching socket. The columns of a table are "sl local_address rem_address st
// tx_queue:rx_queue tr:tm->when retrnsmt uid timeout inode". A socket with inode 0 is closed.
func socketOwner(tables []string, port uint16, matches func(fields []string) bool) (uid int, err error) {
	for _, table := range tables {
		if f := findSocket(table, port, matches); f != nil {
			return strconv.Atoi(f[7])
		}
	}
	return 0, fmt.Errorf("its socket cannot be seen in %s", strings.Join(tables, " or "))
}

// findSocket returns the columns of the first open, matching socket on a port, or nil. It stops at the first match, because a busy
// machine has tens of thousands of sockets and the kernel lists listeners first.
func findSocket(table string, port uint16, matches func(fields []string) bool) []string {
	file, err := os.Open(table)
	if err != nil {
		return nil
	}
	defer func() { _ = file.Close() }() // The file was only read.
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

// parseSocketTableAddr parses an address from a socket table: 32-bit groups of hex digits in the machine's byte order, a colon, and the port in
// hex.
func parseSocketTableAddr(text string) netip.AddrPort {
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

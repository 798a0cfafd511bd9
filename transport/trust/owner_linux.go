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
	connections = []string{"/proc/net/tcp", "/proc/net/tcp6"}
	senders     = []string{"/proc/net/udp", "/proc/net/udp6"}
)

// The states of a socket in these tables.
const (
	established = "01"
	listening   = "0A"
)

var errElsewhere = errors.New("who is on another machine needs a certificate of this cluster")

// sameCaller returns nil when the process that has dialled belongs to this one's user.
func sameCaller(c net.Conn) error {
	from, to := addrOf(c.RemoteAddr()), addrOf(c.LocalAddr())
	return sameUser(connections, from, func(f []string) bool {
		return f[3] == established && parseAddr(f[1]) == from && parseAddr(f[2]) == to
	})
}

// sameListener returns nil when the process that listens at an address does.
func sameListener(a net.Addr) error {
	at := addrOf(a)
	return sameUser(connections, at, func(f []string) bool { return f[3] == listening && covers(parseAddr(f[1]), at) })
}

// sameSender returns nil when the process that sends packets from an address does.
func sameSender(a net.Addr) error {
	at := addrOf(a)
	return sameUser(senders, at, func(f []string) bool { return covers(parseAddr(f[1]), at) })
}

// covers reports whether a socket that is bound to an address, or to all of the machine, has another for its own. One that is bound to
// 0.0.0.0 has none of IPv6: somebody else may have the port there.
func covers(bound, at netip.AddrPort) bool {
	everywhere := bound.Addr().IsUnspecified() && (bound.Addr().Is6() || at.Addr().Is4())
	return bound == at || bound.Port() == at.Port() && everywhere
}

func addrOf(a net.Addr) (at netip.AddrPort) {
	switch a := a.(type) {
	case *net.TCPAddr:
		at = a.AddrPort()
	case *net.UDPAddr:
		at = a.AddrPort()
	}
	return netip.AddrPortFrom(at.Addr().Unmap(), at.Port())
}

// sameUser looks for the socket that is meant.
func sameUser(tables []string, at netip.AddrPort, meant func(fields []string) bool) error {
	if !at.Addr().IsLoopback() {
		return errElsewhere
	}
	// Who closes a socket has it shown as root's. It stays closed, so what is seen twice is true.
	for range 2 {
		uid, err := ownerOf(tables, at.Port(), meant)
		if err != nil {
			return fmt.Errorf("whose process is at %s: %w", at, err)
		}
		if uid != os.Getuid() {
			return fmt.Errorf("the process at %s belongs to user %d and this node to user %d", at, uid, os.Getuid())
		}
	}
	return nil
}

// ownerOf returns the user of the first socket that is meant. A line has "sl local_address rem_address st tx_queue:rx_queue
// tr:tm->when retrnsmt uid timeout inode"; a socket without an inode was closed.
func ownerOf(tables []string, port uint16, meant func(fields []string) bool) (uid int, err error) {
	for _, table := range tables {
		if f := findSocket(table, port, meant); f != nil {
			return strconv.Atoi(f[7])
		}
	}
	return 0, fmt.Errorf("it cannot be seen in %s", strings.Join(tables, " or "))
}

// findSocket returns the fields of the first open socket on a port that is meant, or nil. It reads no further than it must: a busy
// machine has tens of thousands of sockets, and the kernel writes the listeners first.
func findSocket(table string, port uint16, meant func(fields []string) bool) []string {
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
		if f := strings.Fields(lines.Text()); len(f) >= 10 && f[9] != "0" && meant(f) {
			return f
		}
	}
	return nil
}

// parseAddr reads an address as the kernel writes it: words of the machine's byte order, and the port.
func parseAddr(text string) netip.AddrPort {
	words, port, _ := strings.Cut(text, ":")
	number, err := strconv.ParseUint(port, 16, 16)
	if err != nil || len(words)%8 != 0 {
		return netip.AddrPort{}
	}
	var raw []byte
	for ; words != ""; words = words[8:] {
		word, err := strconv.ParseUint(words[:8], 16, 32)
		if err != nil {
			return netip.AddrPort{}
		}
		raw = binary.NativeEndian.AppendUint32(raw, uint32(word))
	}
	addr, _ := netip.AddrFromSlice(raw)
	return netip.AddrPortFrom(addr.Unmap(), uint16(number))
}

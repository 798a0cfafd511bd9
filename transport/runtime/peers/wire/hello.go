package wire

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"time"

	"holon/transport/runtime/peers/trust"
)

// versionRange is the range of protocol versions that a node supports. An addition that older peers can skip needs no new version.
type versionRange struct{ oldest, newest uint64 }

// supportedVersions are the protocol versions of this release.
var supportedVersions = versionRange{oldest: 1, newest: 1}

// overlaps reports whether the two ranges have a version in common.
func (v versionRange) overlaps(o versionRange) bool {
	return v.oldest <= o.newest && o.oldest <= v.newest
}

func (v versionRange) String() string {
	if v.oldest == v.newest {
		return fmt.Sprintf("version %d", v.oldest)
	}
	return fmt.Sprintf("versions %d to %d", v.oldest, v.newest)
}

// magic is the first bytes that each side sends on a connection.
const magic = "HOLON/1\n"

// magicPrefix is how a connection's opening bytes begin in every major version of the format.
const magicPrefix = "HOLON/"

// Hello is the description of itself that a node sends in the handshake. Boot is an ID that changes each time the node's process
// starts.
type Hello struct {
	Cluster, Node, Boot string
	Modules             []Module
	// Release is the version of the node's program. It is empty if the node does not send one.
	Release string
}

// Module lists the methods, in sorted order, that a node offers for one major version of a module's contract.
type Module struct {
	Name    string
	Major   int
	Methods []string
	// Digest changes with the fields of any of the module's methods.
	Digest string
}

// String returns the ID of the node's process, "<node>~<boot>". The boot part changes at each start.
func (h Hello) String() string { return h.Node + "~" + h.Boot }

// These tags identify the fields in a node's handshake message, and in each module that the message lists.
const (
	helloOldest  = 1
	helloCluster = 2
	helloNode    = 3
	helloBoot    = 4
	helloModule  = 5
	helloNewest  = 6
	helloRelease = 7

	moduleName   = 1
	moduleMajor  = 2
	moduleMethod = 3
	moduleDigest = 4
)

// appendMagicAndHello appends the first data that a node sends on a connection: the bytes "HOLON/1\n" and a hello frame.
func appendMagicAndHello(b []byte, h Hello) ([]byte, error) {
	payload := appendHello(nil, h, supportedVersions)
	if len(payload) > maxHelloSize {
		return nil, fmt.Errorf("a hello of %d bytes, at most %d may be sent", len(payload), maxHelloSize)
	}
	return appendFrame(append(b, magic...), kindHello, 0, payload), nil
}

func appendHello(b []byte, h Hello, v versionRange) []byte {
	b = appendNumber(b, helloOldest, v.oldest)
	if v.newest > v.oldest {
		b = appendNumber(b, helloNewest, v.newest)
	}
	b = appendField(b, helloCluster, h.Cluster)
	b = appendField(b, helloNode, h.Node)
	b = appendField(b, helloBoot, h.Boot)
	b = appendFieldIfSet(b, helloRelease, h.Release)
	for _, m := range h.Modules {
		inner := appendField(nil, moduleName, m.Name)
		inner = appendNumber(inner, moduleMajor, uint64(m.Major))
		for _, method := range m.Methods {
			inner = appendField(inner, moduleMethod, method)
		}
		b = appendField(b, helloModule, string(appendFieldIfSet(inner, moduleDigest, m.Digest)))
	}
	return b
}

func parseHello(b []byte) (h Hello, v versionRange, err error) {
	for len(b) > 0 {
		var tag byte
		var value []byte
		if tag, value, b, err = cutField(b); err != nil {
			return Hello{}, versionRange{}, err
		}
		switch tag {
		case helloOldest:
			v.oldest, err = parseNumber(value)
		case helloNewest:
			v.newest, err = parseNumber(value)
		case helloRelease:
			h.Release = string(value)
		case helloCluster:
			h.Cluster = string(value)
		case helloNode:
			h.Node = string(value)
		case helloBoot:
			h.Boot = string(value)
		case helloModule:
			var m Module
			m, err = parseModule(value)
			h.Modules = append(h.Modules, m)
		}
		if err != nil {
			return Hello{}, versionRange{}, err
		}
	}
	v.newest = max(v.newest, v.oldest) // a hello without a newest version supports only its oldest
	return h, v, nil
}

func parseModule(b []byte) (m Module, err error) {
	for len(b) > 0 {
		var tag byte
		var value []byte
		if tag, value, b, err = cutField(b); err != nil {
			return Module{}, err
		}
		switch tag {
		case moduleName:
			m.Name = string(value)
		case moduleMajor:
			var major uint64
			if major, err = parseNumber(value); err != nil || major > 1<<30 {
				return Module{}, malformedf("an invalid major version")
			}
			m.Major = int(major)
		case moduleMethod:
			m.Methods = append(m.Methods, string(value))
		case moduleDigest:
			m.Digest = string(value)
		}
	}
	return m, nil
}

// versionMismatchError names the releases of both nodes, so that an operator knows which one to upgrade.
func versionMismatchError(peer Hello, theirs versionRange, ownRelease string) error {
	return refusalf(reasonVersion, "node %s%s speaks protocol %v, this node%s protocol %v: upgrade the older one",
		peer.Node, formatReleaseSuffix(peer.Release), theirs, formatReleaseSuffix(ownRelease), supportedVersions)
}

func formatReleaseSuffix(release string) string {
	if release == "" {
		return ""
	}
	return fmt.Sprintf(" (release %.64s)", release)
}

// handshake sends this node's description to the server, and reads and checks the server's description. After a failure, why names the
// stage that failed, such as WhyIdentity.
func (c *Conn) handshake(ctx context.Context, p DialParams) (why string, err error) {
	deadline, _ := ctx.Deadline()
	if err := c.nc.SetDeadline(deadline); err != nil {
		return WhyHandshake, err
	}
	stop := context.AfterFunc(ctx, func() { c.nc.SetDeadline(time.Unix(1, 0)) }) //nolint:errcheck // the handshake is being aborted
	defer stop()
	own := p.Hello()
	opening, err := appendMagicAndHello(nil, own)
	if err != nil {
		return WhyHandshake, err
	}
	if _, err := c.nc.Write(opening); err != nil {
		return WhyHandshake, err
	}
	if c.peer, err = c.readMagicAndHello(own.Release); err != nil {
		if ctx.Err() != nil {
			err = fmt.Errorf("%w: %w", ctx.Err(), err)
		}
		return WhyHandshake, err
	}
	if (p.Expect.Node != "" && p.Expect.Node != c.peer.Node) || (p.Expect.Boot != "" && p.Expect.Boot != c.peer.Boot) {
		return WhyIdentity, fmt.Errorf("found %s at the address of %s~%s", c.peer, p.Expect.Node, p.Expect.Boot)
	}
	if identity := trust.PeerOf(c.nc); !identity.Is(c.peer.Node) {
		return WhyIdentity, fmt.Errorf("%s claims to be %s", identity.Node, c.peer)
	}
	if p.Check != nil {
		if err := p.Check(c.peer); err != nil {
			return WhyHandshake, err
		}
	}
	if !stop() {
		return WhyHandshake, ctx.Err()
	}
	return "", c.nc.SetDeadline(time.Time{})
}

// readMagicAndHello reads the first data from the server: the bytes "HOLON/1\n" and a hello frame. ownRelease is used only in error
// messages.
func (c *Conn) readMagicAndHello(ownRelease string) (Hello, error) {
	var prefix [len(magic)]byte
	if n, err := io.ReadFull(c.in.in, prefix[:]); err != nil {
		return Hello{}, unexpectedEOF(err, n)
	}
	switch {
	case bytes.HasPrefix(prefix[:], []byte("HTTP/")):
		return Hello{}, refusalf(reasonHTTP, "an HTTP server answers at this address")
	case string(prefix[:]) != magic:
		return Hello{}, refusalf(reasonGarbage, "the server at this address is not a holon node: it sent %q", prefix)
	}
	return c.in.readHello(ownRelease)
}

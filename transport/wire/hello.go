package wire

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"time"

	"holon/transport/trust"
)

// versionRange are those of the protocol that a node speaks, from the oldest to the newest. Additions that the other side may miss
// make no new one.
type versionRange struct{ oldest, newest uint64 }

// supportedVersions are those of this release.
var supportedVersions = versionRange{oldest: 1, newest: 1}

// overlaps reports whether both sides know a version.
func (v versionRange) overlaps(o versionRange) bool {
	return v.oldest <= o.newest && o.oldest <= v.newest
}

func (v versionRange) String() string {
	if v.oldest == v.newest {
		return fmt.Sprintf("version %d", v.oldest)
	}
	return fmt.Sprintf("versions %d to %d", v.oldest, v.newest)
}

// magic opens a connection in both directions.
const magic = "HOLON/1\n"

// magicPrefix is what every major of the format begins with.
const magicPrefix = "HOLON/"

// Hello is what a node tells of itself when a connection opens.
type Hello struct {
	Cluster, Node, Boot string
	Modules             []Module
	// Release is the version of the node's program, "" when it does not say.
	Release string
}

// Module is what a node offers of a module: its contract's major version and its methods, sorted.
type Module struct {
	Name    string
	Major   int
	Methods []string
}

// String names the node and its process.
func (h Hello) String() string { return h.Node + "~" + h.Boot }

// The tags of a hello and of a module in it.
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
)

// appendOpening appends the magic word and the hello.
func appendOpening(b []byte, h Hello) ([]byte, error) {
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
	if h.Release != "" {
		b = appendField(b, helloRelease, h.Release)
	}
	for _, m := range h.Modules {
		inner := appendField(nil, moduleName, m.Name)
		inner = appendNumber(inner, moduleMajor, uint64(m.Major))
		for _, method := range m.Methods {
			inner = appendField(inner, moduleMethod, method)
		}
		b = appendField(b, helloModule, string(inner))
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
	v.newest = max(v.newest, v.oldest) // one that names no newest speaks a single one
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
		}
	}
	return m, nil
}

// versionMismatchError names both releases, so that an operator knows which node to upgrade.
func versionMismatchError(peer Hello, theirs versionRange, ownRelease string) error {
	return refusalf(reasonVersion, "node %s%s speaks protocol %v, this node%s protocol %v: upgrade the older one",
		peer.Node, releaseSuffix(peer.Release), theirs, releaseSuffix(ownRelease), supportedVersions)
}

func releaseSuffix(release string) string {
	if release == "" {
		return ""
	}
	return fmt.Sprintf(" (release %.64s)", release)
}

// handshake opens a connection from the dialer's side. It returns one of the Why constants with an error.
func (c *Conn) handshake(ctx context.Context, p DialParams) (why string, err error) {
	deadline, _ := ctx.Deadline()
	if err := c.nc.SetDeadline(deadline); err != nil {
		return WhyHandshake, err
	}
	stop := context.AfterFunc(ctx, func() { c.nc.SetDeadline(time.Unix(1, 0)) }) //nolint:errcheck // it is being given up
	defer stop()
	own := p.Hello()
	opening, err := appendOpening(nil, own)
	if err != nil {
		return WhyHandshake, err
	}
	if _, err := c.nc.Write(opening); err != nil {
		return WhyHandshake, err
	}
	if c.peer, err = c.readOpening(own.Release); err != nil {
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

// readOpening reads the acceptor's side of the opening. own is this node's release.
func (c *Conn) readOpening(ownRelease string) (Hello, error) {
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

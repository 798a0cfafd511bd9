package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"net"
	"slices"
	"strings"
)

const (
	formatVersion = 1
	// maxMetadataSize limits a node's memberlist metadata, in bytes. The ids of additional encryption keys do not count. memberlist
	// panics above 512 bytes.
	maxMetadataSize = 400
	// maxIDLen, maxNameLen and maxVersionLen limit the cluster id, names and versions that a node gossips, in bytes.
	maxIDLen, maxNameLen, maxVersionLen = 40, 128, 32
	stateMask, flagNameClaimed          = 0x03, 0x80
)

// nodeRecord is a node's description of itself, which it gossips as its memberlist metadata. doc.go describes the format.
type nodeRecord struct {
	state State
	// nameClaimed is true once the node has joined a peer and has verified that no other live process uses its name.
	nameClaimed              bool
	clusterID, addr, version string
	modules                  []moduleRecord
	// keys has the ids of the gossip encryption keys that the node accepts, beginning with the preferred key. It is empty if the node
	// cannot decrypt packets.
	keys []uint32
}

// moduleRecord describes one module of a node, as gossip carries it.
type moduleRecord struct {
	hash  uint32
	major uint8
	state State
	// shared is true if the module's data is in PostgreSQL.
	shared bool
	// version is empty unless the module has its own version.
	version string
	// removed is true if the node no longer runs the module. The entry stays, so that the other modules keep their positions in the
	// gossiped lists.
	removed bool
}

// flagShared is the wire flag for a module whose data is in PostgreSQL. It is part of the module's state byte. A release that does not
// know the flag treats the module as starting, and never calls it. All nodes must therefore be upgraded before the first module uses
// PostgreSQL.
const flagShared = 0x10

func (m *moduleRecord) flags() byte {
	if m.shared {
		return byte(m.state) | flagShared
	}
	return byte(m.state)
}

func (m *moduleRecord) setFlags(b byte) {
	m.state, m.shared = knownStateOrStarting(State(b&^flagShared)), b&flagShared != 0
}

func hashModuleName(module string) uint32 {
	h := fnv.New32a()
	h.Write([]byte(module))
	return h.Sum32()
}

func (r *nodeRecord) encode() []byte {
	b := make([]byte, 0, 64+6*len(r.modules))
	flags := byte(r.state) & stateMask
	if r.nameClaimed {
		flags |= flagNameClaimed
	}
	b = append(b, formatVersion, flags)
	b = appendString(b, r.clusterID)
	b = appendString(b, r.addr)
	b = appendString(b, r.version)
	b = append(b, byte(len(r.modules)))
	for _, m := range r.modules {
		b = append(binary.BigEndian.AppendUint32(b, m.hash), m.major, m.flags())
	}
	at := len(b)
	b = append(b, 0)
	for i, m := range r.modules {
		if m.version != "" {
			b[at]++
			b = appendString(append(b, byte(i)), m.version)
		}
	}
	if len(r.keys) == 0 {
		return binary.BigEndian.AppendUint32(b, 0)
	}
	b = binary.BigEndian.AppendUint32(b, r.keys[0])
	if more := r.keys[1:]; len(more) > 0 {
		b = append(b, byte(len(more)))
		for _, key := range more {
			b = binary.BigEndian.AppendUint32(b, key)
		}
	}
	return b
}

func decodeRecord(meta []byte) (nodeRecord, error) {
	in := fieldReader{unread: meta}
	format, flags := in.uint8(), in.uint8()
	r := nodeRecord{state: State(flags & stateMask), nameClaimed: flags&flagNameClaimed != 0}
	if r.state == Failing { // only modules have this state
		r.state = Starting
	}
	r.clusterID, r.addr, r.version = in.string(), in.string(), in.string()
	if in.err == nil && format != formatVersion {
		return nodeRecord{}, unknownFormatError("its metadata", format, "release "+r.version)
	}
	n := int(in.uint8())
	if in.err == nil && n > 0 {
		r.modules = make([]moduleRecord, 0, min(n, len(in.unread)/6))
	}
	for range n {
		m := moduleRecord{hash: in.uint32(), major: in.uint8()}
		m.setFlags(in.uint8())
		if in.err != nil {
			break
		}
		r.modules = append(r.modules, m)
	}
	if len(in.unread) > 0 { // absent in releases before modules had versions
		for range in.uint8() {
			if i, version := int(in.uint8()), in.string(); in.err == nil && i < len(r.modules) {
				r.modules[i].version = version
			}
		}
	}
	if len(in.unread) > 0 { // absent in releases before packets were sealed
		if key := in.uint32(); key != 0 {
			r.keys = []uint32{key}
		}
	}
	if r.keys != nil && len(in.unread) > 0 && len(in.unread) > 4*int(in.unread[0]) {
		for range in.uint8() {
			r.keys = append(r.keys, in.uint32())
		}
	}
	if in.err != nil {
		return nodeRecord{}, fmt.Errorf("metadata %w", in.err)
	}
	return r, r.validate()
}

// unknownFormatError returns the error for a message in a format that this release cannot read. writer names the release or node that
// wrote the message.
func unknownFormatError(what string, format uint8, writer string) error {
	return fmt.Errorf("%s has format %d, as %.64q writes it, and this release reads format %d: run one release on all nodes, the later one",
		what, format, writer, formatVersion)
}

// validate returns an error if a text that the node gossips is malformed. These texts are displayed to operators, and are embedded in
// strings of the form node~boot@addr;state.
func (r *nodeRecord) validate() error {
	if len(r.clusterID) > maxIDLen || !isVisibleASCII(r.clusterID) {
		return errors.New("cluster id is too long or has characters other than visible ASCII")
	}
	if !validVersion(r.version) {
		return errors.New("version is too long or has characters other than visible ASCII")
	}
	for _, m := range r.modules {
		if !validVersion(m.version) {
			return errors.New("a module's version is too long or has characters other than visible ASCII")
		}
	}
	return validateAddr(r.addr)
}

func validVersion(version string) bool {
	return len(version) <= maxVersionLen && isVisibleASCII(version)
}

func validateAddr(addr string) error {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" || port == "" || len(addr) > maxNameLen || strings.ContainsAny(addr, "@;~") || !isVisibleASCII(addr) {
		return fmt.Errorf("%q is not a host:port", addr)
	}
	return nil
}

func isVisibleASCII(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' })
}

// gossipName returns a process's name in memberlist, node~boot. boot is a UUID that is new for each start, so a restarted node is a
// new member.
func gossipName(node, boot string) string { return node + "~" + boot }

// splitGossipName splits a memberlist name of the form node~boot, and validates both parts.
func splitGossipName(name string) (node, boot string, err error) {
	node, boot, ok := strings.Cut(name, "~")
	if !ok || validateName(node) != nil || validateName(boot) != nil {
		return "", "", errors.New("gossip name is not node~boot")
	}
	return node, boot, nil
}

func validateName(s string) error {
	if s == "" || len(s) > maxNameLen || !isVisibleASCII(s) || strings.ContainsAny(s, "~@;/") {
		return fmt.Errorf("name %q must have 1 to %d visible ASCII characters and none of ~@;/", s, maxNameLen)
	}
	return nil
}

// module returns the entry of the named module, or nil if the node does not run that module.
func (r *nodeRecord) module(name string) *moduleRecord {
	hash := hashModuleName(name)
	for i := range r.modules {
		if m := &r.modules[i]; m.hash == hash && !m.removed {
			return m
		}
	}
	return nil
}

// withoutRemovedModules returns the modules that are still on the node. It does not modify its argument.
func withoutRemovedModules(modules []moduleRecord) []moduleRecord {
	removed := func(m moduleRecord) bool { return m.removed }
	if !slices.ContainsFunc(modules, removed) {
		return modules
	}
	return slices.DeleteFunc(slices.Clone(modules), removed)
}

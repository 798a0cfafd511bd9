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
	// maxMetadataSize is the most bytes a node's metadata may have, without its further keys. memberlist panics beyond 512.
	maxMetadataSize = 400
	// maxIDLen, maxNameLen, maxVersionLen bound strings of a record, in bytes.
	maxIDLen, maxNameLen, maxVersionLen = 40, 128, 32
	stateMask, flagNameClaimed          = 0x03, 0x80
)

// nodeRecord is what a node says of itself in its metadata. doc.go has the format.
type nodeRecord struct {
	state State
	// nameClaimed means that the node has met others and made sure that nobody else alive bears its name.
	nameClaimed              bool
	clusterID, addr, version string
	modules                  []moduleRecord
	// key is the number of that with which packets to the node are sealed, 0 for one that reads none. It reads those of moreKeys too.
	key      uint32
	moreKeys []uint32
}

type moduleRecord struct {
	hash  uint32
	major uint8
	state State
	// shared says that a server keeps the module's data.
	shared bool
	// version is empty for a module that has none of its own.
	version string
	// removed says that the module has left this node. It keeps its room, so that no other module moves to another page.
	removed bool
}

// flagShared stands beside a module's state. A release that does not know it takes the module for one that is starting, and calls it
// nowhere: all nodes are of one that does before the first module is on a server.
const flagShared = 0x10

func (m *moduleRecord) flags() byte {
	if m.shared {
		return byte(m.state) | flagShared
	}
	return byte(m.state)
}

func (m *moduleRecord) setFlags(b byte) {
	m.state, m.shared = knownState(State(b&^flagShared)), b&flagShared != 0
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
	b = binary.BigEndian.AppendUint32(b, r.key)
	if len(r.moreKeys) > 0 {
		b = append(b, byte(len(r.moreKeys)))
		for _, key := range r.moreKeys {
			b = binary.BigEndian.AppendUint32(b, key)
		}
	}
	return b
}

// keys are all with which packets to the node may be sealed, the one that it prefers first.
func (r *nodeRecord) keys() []uint32 {
	if r.key == 0 {
		return nil
	}
	return append([]uint32{r.key}, r.moreKeys...)
}

func (r *nodeRecord) setKeys(keys []uint32) {
	r.key, r.moreKeys = 0, nil
	if len(keys) > 0 {
		r.key, r.moreKeys = keys[0], keys[1:]
	}
}

func decodeRecord(meta []byte) (nodeRecord, error) {
	in := fieldReader{unread: meta}
	format, flags := in.uint8(), in.uint8()
	r := nodeRecord{state: knownNodeState(State(flags & stateMask)), nameClaimed: flags&flagNameClaimed != 0}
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
	if len(in.unread) > 0 { // else it is from before modules had versions
		for range in.uint8() {
			if i, version := int(in.uint8()), in.string(); in.err == nil && i < len(r.modules) {
				r.modules[i].version = version
			}
		}
	}
	if len(in.unread) > 0 { // else it is from before packets were sealed
		r.key = in.uint32()
	}
	if len(in.unread) > 0 && len(in.unread) > 4*int(in.unread[0]) {
		for range in.uint8() {
			r.moreKeys = append(r.moreKeys, in.uint32())
		}
	}
	if in.err != nil {
		return nodeRecord{}, fmt.Errorf("metadata %w", in.err)
	}
	return r, r.validate()
}

// unknownFormatError says who speaks a format that this release does not, and what to do.
func unknownFormatError(what string, format uint8, writer string) error {
	return fmt.Errorf("%s has format %d, as %.64q writes it, and this release reads format %d: run one release on all nodes, the later one",
		what, format, writer, formatVersion)
}

// validate holds a record to what can be shown and put into an instance's string.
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

// isVisibleASCII reports whether s has visible ASCII characters only.
func isVisibleASCII(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' })
}

// gossipName joins a node's name and boot; splitGossipName takes them apart and checks them.
func gossipName(node, boot string) string { return node + "~" + boot }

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

// module returns a module that is placed, or nil.
func (r *nodeRecord) module(name string) *moduleRecord {
	hash := hashModuleName(name)
	for i := range r.modules {
		if m := &r.modules[i]; m.hash == hash && !m.removed {
			return m
		}
	}
	return nil
}

// withoutRemoved leaves out the modules that were removed.
func withoutRemoved(modules []moduleRecord) []moduleRecord {
	removed := func(m moduleRecord) bool { return m.removed }
	if !slices.ContainsFunc(modules, removed) {
		return modules
	}
	return slices.DeleteFunc(slices.Clone(modules), removed)
}

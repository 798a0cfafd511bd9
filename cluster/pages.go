package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// moduleListPage lists some of the modules that do not fit into a node's size-limited memberlist metadata. Each list fits into one
// packet, and is sent at the end of a moduleLocationMessage.
type moduleListPage struct {
	gossipName string // of the run that has the modules
	number     uint8
	// revision is the version of this list of modules, and the higher version wins. It grows whenever the node changes its gossiped
	// metadata.
	revision uint32
	modules  []moduleRecord
}

// maxPageSize limits the bytes of the module list in one moduleListPage, so that it fits into a packet. maxPages limits how many of
// them one message carries.
const (
	maxPageSize = 900
	maxPages    = 4096
)

// sizeInModuleList returns the module's encoded size in a moduleListPage, in bytes.
func (m *moduleRecord) sizeInModuleList() int { return 7 + len(m.version) }

func (m *moduleRecord) sizeInMetadata() int {
	if m.version == "" {
		return 6
	}
	return 6 + 2 + len(m.version)
}

// metadata encodes the node's description for memberlist. It leaves out the modules that exceed memberlist's size limit.
func (r *nodeRecord) metadata() []byte {
	short := *r
	short.modules = withoutRemovedModules(r.modules[:r.countModulesFittingMetadata()])
	return short.encode()
}

// countModulesFittingMetadata returns how many of the node's modules fit into memberlist's size-limited metadata. It reserves space for the
// longest cluster id, so that the number does not change when the node gets an id.
func (r *nodeRecord) countModulesFittingMetadata() int {
	bare := *r
	bare.modules, bare.keys = nil, nil // a change of keys must not move modules to other pages
	free := maxMetadataSize - 1 - len(bare.encode()) + len(r.clusterID) - maxIDLen
	for n, m := range r.modules {
		if free -= m.sizeInMetadata(); free < 0 {
			return n
		}
	}
	return len(r.modules)
}

// moduleListPages splits the modules that do not fit into memberlist's node metadata into packet-sized lists. A module stays in the
// same list while the node runs. A list is kept even if all its modules were removed.
func (r *nodeRecord) moduleListPages(name string, revision uint32) (all []moduleListPage) {
	free := 0
	for _, m := range r.modules[r.countModulesFittingMetadata():] {
		if free -= m.sizeInModuleList(); free < 0 {
			all = append(all, moduleListPage{gossipName: name, number: uint8(len(all)), revision: revision})
			free = maxPageSize - m.sizeInModuleList()
		}
		if last := &all[len(all)-1]; !m.removed {
			last.modules = append(last.modules, m)
		}
	}
	return all
}

func appendModuleListPages(b []byte, pages []moduleListPage) []byte {
	if len(pages) == 0 {
		return b
	}
	b = binary.BigEndian.AppendUint16(b, uint16(len(pages)))
	for _, p := range pages {
		b = appendString(b, p.gossipName)
		b = append(b, p.number)
		b = binary.BigEndian.AppendUint32(b, p.revision)
		b = append(b, byte(len(p.modules)))
		for _, m := range p.modules {
			b = binary.BigEndian.AppendUint32(b, m.hash)
			b = appendString(append(b, m.major, m.flags()), m.version)
		}
	}
	return b
}

// readModuleListPages decodes the optional module lists at the end of a moduleLocationMessage.
func readModuleListPages(in *fieldReader) (all []moduleListPage, err error) {
	if len(in.unread) == 0 {
		return nil, nil
	}
	n := int(in.uint16())
	if n > maxPages {
		return nil, errors.New("too many pages of modules")
	}
	for range n {
		p := moduleListPage{gossipName: in.string(), number: in.uint8(), revision: in.uint32()}
		for range in.uint8() {
			m := moduleRecord{hash: in.uint32(), major: in.uint8()}
			m.setFlags(in.uint8())
			m.version = in.string()
			if !validVersion(m.version) {
				return nil, errors.New("a module's version is too long or has characters other than visible ASCII")
			}
			p.modules = append(p.modules, m)
		}
		if in.err == nil {
			_, _, in.err = splitGossipName(p.gossipName)
		}
		if in.err != nil {
			return nil, fmt.Errorf("pages of modules: %w", in.err)
		}
		all = append(all, p)
	}
	return all, nil
}

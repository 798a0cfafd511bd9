package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// modulePage holds modules of one run of a node that its metadata has no room for. Pages travel behind the homes, where releases
// that know of none pass over them: those see the modules in the metadata alone.
type modulePage struct {
	gossipName string // the run's gossip name
	number     uint8
	// revision grows with each change; the highest counts.
	revision uint32
	modules  []moduleRecord
}

// maxPageSize is how many bytes a page's modules have at most, so that it fits into a packet, and maxPages how many pages one
// message may have.
const (
	maxPageSize = 900
	maxPages    = 4096
)

// sizeOnPage is how many bytes a module takes on a page, sizeInMetadata in the metadata.
func (m *moduleRecord) sizeOnPage() int { return 7 + len(m.version) }

func (m *moduleRecord) sizeInMetadata() int {
	if m.version == "" {
		return 6
	}
	return 6 + 2 + len(m.version)
}

// metadata encodes the record with only those modules that fit into the metadata.
func (r *nodeRecord) metadata() []byte {
	short := *r
	short.modules = withoutRemoved(r.modules[:r.modulesInMetadata()])
	return short.encode()
}

// modulesInMetadata is how many modules fit into the metadata, whatever id the cluster has.
func (r *nodeRecord) modulesInMetadata() int {
	bare := *r
	bare.modules, bare.moreKeys = nil, nil // keys come and go, and must not move modules to other pages
	free := maxMetadataSize - 1 - len(bare.encode()) + len(r.clusterID) - maxIDLen
	for n, m := range r.modules {
		if free -= m.sizeInMetadata(); free < 0 {
			return n
		}
	}
	return len(r.modules)
}

// pages are the modules that are not in the metadata. Which module is on which page does not change while the node runs. A page whose
// modules were all removed stays, and is empty.
func (r *nodeRecord) pages(name string, revision uint32) (all []modulePage) {
	free := 0
	for _, m := range r.modules[r.modulesInMetadata():] {
		if free -= m.sizeOnPage(); free < 0 {
			all = append(all, modulePage{gossipName: name, number: uint8(len(all)), revision: revision})
			free = maxPageSize - m.sizeOnPage()
		}
		if last := &all[len(all)-1]; !m.removed {
			last.modules = append(last.modules, m)
		}
	}
	return all
}

func appendPages(b []byte, pages []modulePage) []byte {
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

// readPages reads what may follow the homes.
func readPages(in *fieldReader) (all []modulePage, err error) {
	if in.err != nil || len(in.unread) == 0 {
		return nil, in.err
	}
	n := int(in.uint16())
	if n > maxPages {
		return nil, errors.New("too many pages of modules")
	}
	for range n {
		p := modulePage{gossipName: in.string(), number: in.uint8(), revision: in.uint32()}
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

package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// page holds modules of one run of a node that its metadata has no room for. Pages travel behind the homes, where releases
// that know of none pass over them: those see the modules in the metadata alone.
type page struct {
	name   string // the run's gossip name
	number uint8
	// revision grows with each change; the highest counts.
	revision uint32
	modules  []moduleRecord
}

// pageLimit is how many bytes a page's modules have at most, so that it fits into a packet, and maxPages how many pages one
// message may have.
const (
	pageLimit = 900
	maxPages  = 4096
)

// size is how many bytes a module takes on a page, briefSize in the metadata.
func (m *moduleRecord) size() int { return 7 + len(m.version) }

func (m *moduleRecord) briefSize() int {
	if m.version == "" {
		return 6
	}
	return 6 + 2 + len(m.version)
}

// metadata encodes the record with only those modules that fit into the metadata.
func (r *record) metadata() []byte {
	short := *r
	short.modules = placed(r.modules[:r.fitting()])
	return short.encode()
}

// fitting is how many modules fit into the metadata, whatever id the cluster has.
func (r *record) fitting() int {
	bare := *r
	bare.modules, bare.moreKeys = nil, nil // keys come and go, and must not move modules to other pages
	room := metaLimit - 1 - len(bare.encode()) + len(r.cluster) - maxID
	for n, m := range r.modules {
		if room -= m.briefSize(); room < 0 {
			return n
		}
	}
	return len(r.modules)
}

// pages are the modules that are not in the metadata. Which module is on which page does not change while the node runs. A page whose
// modules were all removed stays, and is empty.
func (r *record) pages(name string, revision uint32) (all []page) {
	room := 0
	for _, m := range r.modules[r.fitting():] {
		if room -= m.size(); room < 0 {
			all = append(all, page{name: name, number: uint8(len(all)), revision: revision})
			room = pageLimit - m.size()
		}
		if last := &all[len(all)-1]; !m.removed {
			last.modules = append(last.modules, m)
		}
	}
	return all
}

func appendPages(b []byte, pages []page) []byte {
	if len(pages) == 0 {
		return b
	}
	b = binary.BigEndian.AppendUint16(b, uint16(len(pages)))
	for _, p := range pages {
		b = appendString(b, p.name)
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
func readPages(in *reader) (all []page, err error) {
	if in.err != nil || len(in.b) == 0 {
		return nil, in.err
	}
	n := int(in.uint16())
	if n > maxPages {
		return nil, errors.New("too many pages of modules")
	}
	for range n {
		p := page{name: in.string(), number: in.uint8(), revision: in.uint32()}
		for range in.uint8() {
			m := moduleRecord{hash: in.uint32(), major: in.uint8()}
			m.setFlags(in.uint8())
			m.version = in.string()
			if !validVersion(m.version) {
				return nil, errors.New("a module's version is too long or has odd characters")
			}
			p.modules = append(p.modules, m)
		}
		if in.err == nil {
			_, _, in.err = splitName(p.name)
		}
		if in.err != nil {
			return nil, fmt.Errorf("pages of modules: %w", in.err)
		}
		all = append(all, p)
	}
	return all, nil
}

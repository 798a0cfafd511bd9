package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"holon/transport/runtime/peers/trust"
)

// maxHomes limits the number of modules whose location a node remembers. Pending requests to serve a module have a separate limit of
// the same size. One message may therefore have twice as many entries.
const maxHomes = 256

// flagPending is the wire flag which says that a node wants to serve a module, but does not serve it yet.
const flagPending = 1

// moduleLocationUpdate is the gossiped statement that a node has a module's data. isClaim is true if the node has only requested the module and
// does not serve it yet.
type moduleLocationUpdate struct {
	Home
	isClaim bool
}

// moduleLocationMessage is the gossip message that says which nodes serve which modules from their disks, or want to. It also lists the modules
// that do not fit into a node's size-limited metadata. doc.go describes the format.
type moduleLocationMessage struct {
	clusterID, from string
	homes           []moduleLocationUpdate
	pages           []moduleListPage
}

func (m *moduleLocationMessage) encode() []byte {
	b := []byte{formatVersion}
	b = appendString(b, m.clusterID)
	b = appendString(b, m.from)
	b = binary.BigEndian.AppendUint16(b, uint16(len(m.homes)))
	for _, h := range m.homes {
		var flags byte
		if h.isClaim {
			flags = flagPending
		}
		b = append(b, flags)
		b = appendString(b, h.Module)
		b = appendString(b, h.StoreID)
		b = binary.BigEndian.AppendUint64(b, uint64(h.Settled.UnixMicro()))
		b = binary.BigEndian.AppendUint32(b, h.Epoch)
		b = binary.BigEndian.AppendUint32(b, h.Turn)
		b = appendString(b, h.Node)
		b = appendString(b, h.Boot)
		b = appendString(b, h.Addr)
		extension := appendString(nil, h.Mark)
		if h.Proof != "" {
			extension = append(binary.BigEndian.AppendUint16(extension, uint16(len(h.Proof))), h.Proof...)
			if h.Chain != "" {
				extension = append(binary.BigEndian.AppendUint16(extension, uint16(len(h.Chain))), h.Chain...)
			}
		}
		b = append(binary.BigEndian.AppendUint16(b, uint16(len(extension))), extension...)
	}
	return appendModuleListPages(b, m.pages)
}

func decodeModuleLocationMessage(b []byte) (moduleLocationMessage, error) {
	in := fieldReader{unread: b}
	format := in.uint8()
	m := moduleLocationMessage{clusterID: in.string(), from: in.string()}
	if in.err == nil && format != formatVersion {
		return moduleLocationMessage{}, unknownFormatError("its message about homes", format, "node "+m.from)
	}
	n := int(in.uint16())
	if n > 2*maxHomes {
		return moduleLocationMessage{}, errors.New("too many homes")
	}
	for range n {
		var h moduleLocationUpdate
		h.isClaim = in.uint8()&flagPending != 0
		h.Module, h.StoreID = in.string(), in.string()
		h.Settled = time.UnixMicro(int64(in.uint64())).UTC()
		h.Epoch, h.Turn = in.uint32(), in.uint32()
		h.Node, h.Boot, h.Addr = in.string(), in.string(), in.string()
		extension := fieldReader{unread: in.readBytes(int(in.uint16()))}
		h.Mark = extension.string()
		if len(extension.unread) > 0 {
			h.Proof = trust.Proof(extension.readBytes(int(extension.uint16())))
		}
		if h.Proof != "" && len(extension.unread) > 0 {
			h.Chain = trust.Proof(extension.readBytes(int(extension.uint16())))
		}
		if in.err != nil {
			return moduleLocationMessage{}, fmt.Errorf("homes: %w", in.err)
		}
		if err := h.validate(); err != nil {
			return moduleLocationMessage{}, err
		}
		m.homes = append(m.homes, h)
	}
	if in.err != nil {
		return moduleLocationMessage{}, fmt.Errorf("homes: %w", in.err)
	}
	var err error
	m.pages, err = readModuleListPages(&in)
	return m, err
}

// signedBytes returns the bytes that a node signs to authenticate this update. The encoding is unambiguous, because no field can
// contain a line break.
func (h moduleLocationUpdate) signedBytes() []byte {
	return fmt.Appendf(nil, "holon home 1\n%t\n%s\n%s\n%d\n%d\n%d\n%s\n%s\n%s\n%s",
		h.isClaim, h.Module, h.StoreID, h.Settled.UnixMicro(), h.Epoch, h.Turn, h.Node, h.Boot, h.Addr, h.Mark)
}

package trust

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"
)

// A sealed packet is a byte that begins nothing else, the number of the key, and what AES-256-GCM makes of the packet, with a random
// nonce before it.
const (
	sealedMagic      = 0xE5
	sealedHeaderSize = 1 + 4
	// SealOverhead is by how many bytes a packet grows.
	SealOverhead = sealedHeaderSize + 12 + 16
)

// keySwitchLead is how long before the end of a former authority's key nodes ask for packets with the next.
const keySwitchLead = 15 * time.Second

// Key returns the number of the key with which packets to this node are to be sealed, 0 for a node that has none. While a former
// authority still counts it is the key from that time, which all have.
func (a *PeerAuth) Key() uint32 {
	if keys := a.Keys(); len(keys) > 0 {
		return keys[0]
	}
	return 0
}

// Keys returns Key, and after it the other keys that this node will go on reading, four at most. A sender uses the first one that it has.
func (a *PeerAuth) Keys() (ids []uint32) {
	soon := time.Now().Add(keySwitchLead)
	for _, s := range slices.Backward(a.creds.gossipKeys()) {
		if validAt(s.until, soon) && len(ids) < maxSecrets {
			ids = append(ids, s.id)
		}
	}
	return ids
}

// Has reports whether this node has the key with that number.
func (a *PeerAuth) Has(key uint32) bool { return a.creds.findGossipKey(key) != nil }

// Seal returns a packet for a node that has that key, and false where this node has not got it.
func (a *PeerAuth) Seal(packet []byte, key uint32) ([]byte, bool) {
	s := a.creds.findGossipKey(key)
	if s == nil {
		return nil, false
	}
	return s.seal(packet), true
}

// Open returns what a packet says. One that is not sealed counts where a connection without a certificate would.
func (a *PeerAuth) Open(packet []byte, from net.Addr) ([]byte, error) {
	if a.links != nil && a.links.Drops(from) {
		return nil, net.ErrClosed
	}
	if len(packet) > SealOverhead && packet[0] == sealedMagic {
		id := binary.BigEndian.Uint32(packet[1:])
		if s := a.creds.findGossipKey(id); s != nil {
			return s.open(packet)
		}
		if a.fromSecret {
			return nil, fmt.Errorf("a packet that is sealed with key %08x, of a cluster_secret that this node does not have", id)
		}
		return nil, fmt.Errorf("a packet that is sealed with key %08x, which this node does not have", id)
	}
	if a.insecure {
		return packet, nil
	}
	if a.fromSecret {
		return nil, errors.New("a packet that is not sealed: its sender lacks the cluster_secret of this node")
	}
	if err := a.checkSender(from); err != nil {
		return nil, fmt.Errorf("a packet that is not sealed: %w", err)
	}
	return packet, nil
}

// Retired reports whether a packet is sealed with a key that this node has dropped a moment ago. Open still takes it, for the sake of
// members that have not heard of that yet.
func (a *PeerAuth) Retired(packet []byte) bool {
	if len(packet) < sealedHeaderSize || packet[0] != sealedMagic {
		return false
	}
	s := a.creds.findGossipKey(binary.BigEndian.Uint32(packet[1:]))
	return s != nil && s.retired
}

// gossipKey is for what nodes of a cluster tell each other without a connection: whoever has the key is one of them.
type gossipKey struct {
	id    uint32
	aead  cipher.AEAD
	until time.Time
	// retired is set on one that the node has dropped.
	retired bool
}

// newGossipKey derives the key from a secret that all nodes of the cluster have.
func newGossipKey(from gossipSecret) (*gossipKey, error) {
	raw, err := hkdf.Key(sha256.New, from.value, nil, "holon gossip 1", 32+4)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(raw[:32])
	if err != nil {
		return nil, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return nil, err
	}
	return &gossipKey{id: max(binary.BigEndian.Uint32(raw[32:]), 1), aead: aead, until: from.until}, nil
}

func (k *gossipKey) seal(packet []byte) []byte {
	out := make([]byte, sealedHeaderSize, SealOverhead+len(packet))
	out[0] = sealedMagic
	binary.BigEndian.PutUint32(out[1:], k.id)
	return k.aead.Seal(out, nil, packet, out[:sealedHeaderSize])
}

func (k *gossipKey) open(packet []byte) ([]byte, error) {
	opened, err := k.aead.Open(nil, nil, packet[sealedHeaderSize:], packet[:sealedHeaderSize])
	if err != nil {
		return nil, errors.New("a packet that was changed on its way, or was not sealed by a node of this cluster")
	}
	return opened, nil
}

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

// An encrypted gossip packet consists of a magic byte that begins no other packet, the 4-byte id of the key, a random nonce, and the
// AES-256-GCM ciphertext.
const (
	sealedMagic      = 0xE5
	sealedHeaderSize = 1 + 4
	// SealOverhead is how many bytes [PeerAuth.Seal] adds to a packet.
	SealOverhead = sealedHeaderSize + 12 + 16
)

// keySwitchLead is how long before a gossip key expires a node stops advertising it, so that senders switch to the next key in time.
const keySwitchLead = 15 * time.Second

// Key returns the id of the key with which other nodes should encrypt gossip for this node, or 0 if there is none. After a CA
// rotation, Key returns the old key for as long as the old CA is trusted, because all nodes have that key.
func (a *PeerAuth) Key() uint32 {
	if keys := a.Keys(); len(keys) > 0 {
		return keys[0]
	}
	return 0
}

// Keys returns the ids of up to four gossip encryption keys that this node accepts and is not about to drop. The preferred key comes
// first. A sender uses the first listed key that it has too.
func (a *PeerAuth) Keys() (ids []uint32) {
	soon := time.Now().Add(keySwitchLead)
	for _, s := range slices.Backward(a.creds.gossipKeys()) {
		if isUnexpired(s.until, soon) && len(ids) < maxSecrets {
			ids = append(ids, s.id)
		}
	}
	return ids
}

// HasGossipKey reports whether this node has the gossip key with the given id.
func (a *PeerAuth) HasGossipKey(key uint32) bool { return a.creds.findGossipKey(key) != nil }

// Seal encrypts a gossip packet with the key that has the given id. It returns false if this node lacks that key.
func (a *PeerAuth) Seal(packet []byte, key uint32) ([]byte, bool) {
	s := a.creds.findGossipKey(key)
	if s == nil {
		return nil, false
	}
	return s.seal(packet), true
}

// Open decrypts and authenticates a gossip packet. An unencrypted packet is accepted only from a sender that would be trusted without
// a certificate.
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

// UsesRetiredKey reports whether a packet is encrypted with a key that this node has recently stopped using. Open still accepts such a
// packet, because its sender may not have learnt of the change yet.
func (a *PeerAuth) UsesRetiredKey(packet []byte) bool {
	if len(packet) < sealedHeaderSize || packet[0] != sealedMagic {
		return false
	}
	s := a.creds.findGossipKey(binary.BigEndian.Uint32(packet[1:]))
	return s != nil && s.retired
}

// gossipKey encrypts and authenticates gossip packets. Having the key proves that the sender is a member of the cluster.
type gossipKey struct {
	id    uint32
	aead  cipher.AEAD
	until time.Time
	// retired is true if the key was removed from the node's credentials, and is accepted only for a grace period.
	retired bool
}

// newGossipKey derives a key and its id from a secret that all nodes of the cluster share.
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

package replies

import (
	"encoding/binary"
	"strings"

	"holon/transport/runtime/calls/keyscope"
)

// Hashes identify the request that a stored reply belongs to. A hash is zero if it is unknown, or does not apply.
type Hashes struct {
	// HTTP, Call and FirstOfRoute are those of keyscope.Facts.
	HTTP, Call, FirstOfRoute uint64
	// Values is the hash of the values of contract.ContextValue that lack MayDiffer.
	Values uint64
	// Method is the [MethodHash] of the method that has stored the reply, if the reply has the type that the method returns.
	Method uint64
	// Origin is keyscope.Scope.Origin. It and the following are set only if the key came with the request of a method.
	Origin uint64
	// Called is the [MethodHash] of that method, and Contract the result of [History.ContractHash].
	Called, Contract uint64
	// Versions identify the request in several releases.
	Versions []keyscope.Version
	// Source says who has started the work. It is keyscope.Unknown in a reply of release 0.6.
	Source keyscope.Source
}

// MethodHash returns the hash of a method's name without the module. It is short, because a module has few methods.
func MethodHash(name string) uint64 { return keyscope.Hash(name) >> 40 }

// ShortName returns the name of a method without the module.
func ShortName(method string) string {
	_, name, _ := strings.Cut(method, ".")
	return name
}

// fixed returns the hashes that precede the versions, in their stored order.
func (h *Hashes) fixed() []*uint64 {
	return []*uint64{&h.HTTP, &h.Call, &h.FirstOfRoute, &h.Values, &h.Method, &h.Origin, &h.Called, &h.Contract}
}

// Column returns the value of the column hashes, for a row with the given created_at. It is a series of unsigned varints: that time, the
// fixed hashes, the source, the number of versions, and the versions. A later release may append more.
func (h *Hashes) Column(createdAt int64) []byte {
	const usualSize = 96
	column := binary.AppendUvarint(make([]byte, 0, usualSize), uint64(createdAt))
	for _, hash := range h.fixed() {
		column = binary.AppendUvarint(column, *hash)
	}
	column = binary.AppendUvarint(column, uint64(h.Source))
	column = binary.AppendUvarint(column, uint64(len(h.Versions)))
	for _, v := range h.Versions {
		column = binary.AppendUvarint(column, v.Form)
		column = binary.AppendUvarint(column, v.Hash)
	}
	return column
}

// ReadColumn decodes the column hashes. ok is false if it is empty, cut off, or was written for a row with another time. That happens when
// release 0.6 replaces an expired reply, because it sets all columns but this one.
func ReadColumn(column []byte, createdAt int64) (h Hashes, ok bool) {
	ok = true
	next := func() uint64 {
		number, size := binary.Uvarint(column)
		ok = ok && size > 0
		column = column[max(size, 0):]
		return number
	}
	if next() != uint64(createdAt) {
		return Hashes{}, false
	}
	for _, hash := range h.fixed() {
		*hash = next()
	}
	h.Source = keyscope.Source(next())
	for left := next(); ok && left > 0; left-- {
		h.Versions = append(h.Versions, keyscope.Version{Form: next(), Hash: next()})
	}
	return h, ok
}

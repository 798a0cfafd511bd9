// Package storedreply has what package idempotency and a deploy both know about stored replies: the hashes that follow a reply, and the
// changes of a program that a repeated request must survive. It does not read or write the table of replies.
package storedreply

import (
	"slices"
	"strconv"
	"strings"

	"holon/transport/runtime/calls/keyscope"
)

// Trailer identifies the request that a stored reply belongs to. A hash is zero if it is unknown, or does not apply.
//
// The trailer follows the reply's JSON as white space, with a line for each hash. A row has no other place for it: holon cannot add a
// column to a module's own table, and release 0.4 compares the whole fingerprint and decodes the whole answer. Release 0.5 reads and writes
// the first four lines.
type Trailer struct {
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
	// Versions identify the request in several releases, with two lines each. An empty line ends the list, so that more can follow.
	Versions []keyscope.Version
	// Source says who has started the work. It follows that empty line, and is keyscope.Unknown in a reply of release 0.6.
	Source keyscope.Source
}

// MethodHash returns the hash of a method's name without the module. It is short, because a module has few methods.
func MethodHash(name string) uint64 { return keyscope.Hash(name) >> 40 }

// ShortName returns the name of a method without the module.
func ShortName(method string) string {
	_, name, _ := strings.Cut(method, ".")
	return name
}

// digits are those of a hash, which is written in base 3. maxDigits is the length of the largest hash.
const (
	digits    = " \t\r"
	maxDigits = 41
)

// fixedLines returns the hashes that precede the versions, in their stored order.
func (t *Trailer) fixedLines() []*uint64 {
	return []*uint64{&t.HTTP, &t.Call, &t.FirstOfRoute, &t.Values, &t.Method, &t.Origin, &t.Called, &t.Contract}
}

// AppendTo returns the answer to store for the JSON of a reply.
func (t *Trailer) AppendTo(reply []byte) []byte {
	fixed := t.fixedLines()
	answer := slices.Grow(reply, (len(fixed)+2*len(t.Versions)+1)*(1+maxDigits))
	for _, hash := range fixed {
		answer = appendLine(answer, *hash)
	}
	for _, v := range t.Versions {
		answer = appendLine(answer, v.Form)
		answer = appendLine(answer, v.Hash)
	}
	if t.Source == keyscope.Unknown {
		return answer
	}
	return appendLine(append(answer, '\n'), uint64(t.Source))
}

func appendLine(answer []byte, hash uint64) []byte {
	answer = append(answer, '\n')
	for _, digit := range strconv.AppendUint(make([]byte, 0, maxDigits), hash, len(digits)) {
		answer = append(answer, digits[digit-'0'])
	}
	return answer
}

// TrailerOf returns the trailer of a stored answer. It is zero for an answer of release 0.4.
func TrailerOf(answer []byte) (t Trailer) {
	hashes, rest, _ := strings.Cut(string(answer), "\n\n")
	source, _, _ := strings.Cut(rest, "\n")
	t.Source = keyscope.Source(parseLine(source))
	lines := strings.Split(hashes, "\n")[1:]
	fixed := t.fixedLines()
	for i := range min(len(fixed), len(lines)) {
		*fixed[i] = parseLine(lines[i])
	}
	for i := len(fixed); i+1 < len(lines); i += 2 {
		t.Versions = append(t.Versions, keyscope.Version{Form: parseLine(lines[i]), Hash: parseLine(lines[i+1])})
	}
	return t
}

func parseLine(line string) (hash uint64) {
	for _, digit := range line {
		hash = hash*uint64(len(digits)) + uint64(strings.IndexRune(digits, digit))
	}
	return hash
}

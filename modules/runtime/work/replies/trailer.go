package replies

import (
	"slices"
	"strconv"
	"strings"

	"holon/transport/runtime/calls/keyscope"
)

// The trailer is a copy of a reply's hashes, which follows its JSON as white space. Release 0.6 knows only the trailer, and takes a missing
// hash for a match. A module's own table has no other place for the hashes.
//
// The trailer has a line for each fixed hash, two for each version, an empty line, and one for the source. A hash is written in base 3 with
// these digits. maxDigits is the length of the largest.
const (
	digits    = " \t\r"
	maxDigits = 41
)

// AppendTrailer returns the answer to store for the JSON of a reply.
func (h *Hashes) AppendTrailer(reply []byte) []byte {
	fixed := h.fixed()
	answer := slices.Grow(reply, (len(fixed)+2*len(h.Versions)+1)*(1+maxDigits))
	for _, hash := range fixed {
		answer = appendLine(answer, *hash)
	}
	for _, v := range h.Versions {
		answer = appendLine(answer, v.Form)
		answer = appendLine(answer, v.Hash)
	}
	if h.Source == keyscope.Unknown {
		return answer
	}
	return appendLine(append(answer, '\n'), uint64(h.Source))
}

func appendLine(answer []byte, hash uint64) []byte {
	answer = append(answer, '\n')
	for _, digit := range strconv.AppendUint(make([]byte, 0, maxDigits), hash, len(digits)) {
		answer = append(answer, digits[digit-'0'])
	}
	return answer
}

// ReadTrailer returns the hashes that follow a stored answer. An answer of release 0.5 has only the first four, and one of 0.4 has none, so
// that ok is false.
func ReadTrailer(answer []byte) (h Hashes, ok bool) {
	hashes, rest, _ := strings.Cut(string(answer), "\n\n")
	source, _, _ := strings.Cut(rest, "\n")
	h.Source = keyscope.Source(parseLine(source))
	lines := strings.Split(hashes, "\n")[1:]
	fixed := h.fixed()
	for i := range min(len(fixed), len(lines)) {
		*fixed[i] = parseLine(lines[i])
	}
	for i := len(fixed); i+1 < len(lines); i += 2 {
		h.Versions = append(h.Versions, keyscope.Version{Form: parseLine(lines[i]), Hash: parseLine(lines[i+1])})
	}
	return h, len(lines) > 0
}

func parseLine(line string) (hash uint64) {
	for _, digit := range line {
		hash = hash*uint64(len(digits)) + uint64(strings.IndexRune(digits, digit))
	}
	return hash
}

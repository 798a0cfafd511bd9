package calltree

import (
	"context"
	"encoding/binary"
	"strings"
	"time"
	"unicode"

	"github.com/fxamacker/cbor/v2"

	"holon/transport/contract"
)

// The limits of a report. One that exceeds them counts as none.
const (
	// MaxReport is in bytes. It fits one frame of the wire, and as base64 the headers of a response.
	MaxReport = 64 << 10
	// maxTextBytes is for all texts of one call, in bytes. A route keeps thousands of calls, and each may come from a report of its own.
	maxTextBytes = 1 << 10
	maxCount     = 1 << 30
	maxDuration  = 365 * 24 * time.Hour
)

// decoder takes a tree whose 256 calls are all inside each other. The options are valid.
var decoder, _ = cbor.DecOptions{MaxNestedLevels: 3*256 + 1}.DecMode()

// Recorder records the calls that the handler of a measured call makes. The zero Handler is that of a call that is not measured.
type Recorder struct {
	began   time.Time
	journal *contract.Journal
}

// Begin returns the context for the handler of a measured call.
func Begin(ctx context.Context, now time.Time, brief bool) (context.Context, Recorder) {
	if brief {
		ctx = Brief(ctx)
	}
	ctx, journal := contract.WithJournal(ctx, now)
	journal.Measure()
	return ctx, Recorder{now, journal}
}

// End stops measuring, and returns the calls that the handler has made.
func (r Recorder) End() contract.Tree { return r.journal.End() }

// Report calls End, and encodes what the owner's node tells the caller: the handler's nanoseconds up to now as a varint, and then its tree as
// CBOR with the names of the JSON tags, unless that is empty. It returns nil for the zero Handler, and if the report would exceed MaxReport.
func (r Recorder) Report() []byte {
	if r.journal == nil {
		return nil
	}
	report := binary.AppendUvarint(nil, uint64(time.Since(r.began)))
	tree := r.End()
	if len(tree.Calls) == 0 {
		return report
	}
	encoded, err := cbor.Marshal(tree)
	if err != nil || len(report)+len(encoded) > MaxReport {
		return nil
	}
	return append(report, encoded...)
}

// ApplyReport fills in a call from the report of its owner's node. It marks the call as Unseen if there is no valid report.
func ApplyReport(b *contract.Branch, report []byte) {
	b.Served, b.Unseen = b.Took, true
	served, n := binary.Uvarint(report)
	if n <= 0 || len(report) > MaxReport {
		return
	}
	if n < len(report) {
		var tree contract.Tree
		if decoder.Unmarshal(report[n:], &tree) != nil || !isValidTree(tree) {
			return
		}
		b.Inside = tree
	}
	b.Served, b.Unseen = time.Duration(min(served, uint64(b.Took))), false
}

// isValidTree reports whether sums of a tree's numbers cannot overflow, and its texts are short and printable.
func isValidTree(t contract.Tree) bool {
	again := 0
	for _, b := range t.Calls {
		texts := b.Method + b.Place + b.Code + b.Site + string(b.Caller)
		if b.Again < 0 || b.Again > maxCount || b.Start < 0 || b.Start > maxDuration || b.Served < 0 || b.Served > b.Took || b.Took > maxDuration ||
			len(texts) > maxTextBytes || strings.ContainsFunc(texts, func(r rune) bool { return !unicode.IsGraphic(r) }) || !isValidTree(b.Inside) {
			return false
		}
		again += b.Again
	}
	return again <= t.More && t.More <= maxCount
}

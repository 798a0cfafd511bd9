package calltree

import (
	"context"
	"encoding/binary"
	"strings"
	"time"
	"unicode"

	"github.com/fxamacker/cbor/v2"

	"holon/transport/runtime/calls/callctx"
)

// These limits apply to a report, the encoded list of calls that a handler on another node has made. A report that exceeds a limit is
// ignored.
const (
	// MaxReport is the maximum size in bytes of an encoded call tree. That much fits in one frame between nodes and, as base64, in the
	// headers of an HTTP response.
	MaxReport = 64 << 10
	// maxTextBytes limits the total size of the strings in one recorded call that another node reports. The limit bounds memory,
	// because a route keeps thousands of such calls.
	maxTextBytes = 1 << 10
	maxCount     = 1 << 30
	maxDuration  = 365 * 24 * time.Hour
)

// decoder decodes the trees of calls that other nodes report. It allows enough nesting for a chain of 256 calls, the most that a tree
// holds. The constant options cannot cause an error.
var decoder, _ = cbor.DecOptions{MaxNestedLevels: 3*256 + 1}.DecMode()

// Recorder records the calls that one handler makes to other modules. Only a sample of the requests is recorded, and the others have
// the zero Recorder.
type Recorder struct {
	began   time.Time
	journal *callctx.Journal
}

// StartRecording starts recording the calls that a handler makes. It returns the context to pass to that handler.
func StartRecording(ctx context.Context, now time.Time, skipFirstCallSite bool) (context.Context, Recorder) {
	if skipFirstCallSite {
		ctx = Brief(ctx)
	}
	ctx, journal := callctx.WithJournal(ctx, now)
	journal.Measure()
	return ctx, Recorder{now, journal}
}

// End stops measuring, and returns the calls that the handler has made.
func (r Recorder) End() callctx.Tree { return r.journal.End() }

// Report ends the recording, and encodes the handler's duration and calls for the caller's node. It returns nil for the zero Recorder,
// and if the result would exceed MaxReport.
//
// The encoding is the duration so far, in nanoseconds as a varint, followed by the call tree unless that is empty. The tree is CBOR
// with the names of the JSON tags.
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

// ApplyReport completes b, the record of a call to another node, with that node's report: the handler's duration and the calls that it
// made. If the report is missing or invalid, ApplyReport sets b.Unseen.
func ApplyReport(b *callctx.Branch, report []byte) {
	b.Served, b.Unseen = b.Took, true
	served, n := binary.Uvarint(report)
	if n <= 0 || len(report) > MaxReport {
		return
	}
	if n < len(report) {
		var tree callctx.Tree
		if decoder.Unmarshal(report[n:], &tree) != nil || !isValidTree(tree) {
			return
		}
		b.Inside = tree
	}
	b.Served, b.Unseen = time.Duration(min(served, uint64(b.Took))), false
}

// isValidTree reports whether a received tree is safe to use: sums of its numbers cannot overflow, and its strings are short and
// printable.
func isValidTree(t callctx.Tree) bool {
	again := 0
	for _, b := range t.Calls {
		texts := b.Method + b.Place + b.Code + b.Site + b.Caller
		if b.Again < 0 || b.Again > maxCount || b.Start < 0 || b.Start > maxDuration || b.Served < 0 || b.Served > b.Took || b.Took > maxDuration ||
			len(texts) > maxTextBytes || strings.ContainsFunc(texts, func(r rune) bool { return !unicode.IsGraphic(r) }) || !isValidTree(b.Inside) {
			return false
		}
		again += b.Again
	}
	return again <= t.More && t.More <= maxCount
}

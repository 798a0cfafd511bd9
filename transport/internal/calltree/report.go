package calltree

import (
	"context"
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
	maxCount  = 1 << 30
	maxTime   = 365 * 24 * time.Hour
)

// report is what the owner's node tells the caller about a measured call. It crosses as CBOR, with the names of the JSON tags.
type report struct {
	Served time.Duration `json:"served_ns"`
	Inside contract.Tree `json:"inside,omitzero"`
}

// decoder takes 64 calls inside each other. The options are valid.
var decoder, _ = cbor.DecOptions{MaxNestedLevels: 3*64 + 1}.DecMode()

// Handler records the calls that the handler of a measured call makes. The zero Handler is that of a call that is not measured.
type Handler struct {
	began   time.Time
	journal *contract.Journal
}

// Begin returns the context for the handler of a measured call.
func Begin(ctx context.Context, now time.Time) (context.Context, Handler) {
	ctx, journal := contract.WithJournal(ctx, now)
	journal.Measure()
	return ctx, Handler{now, journal}
}

// Tree returns the calls that the handler has made up to now.
func (h Handler) Tree() contract.Tree { return h.journal.Tree() }

// Report encodes the handler's time and calls up to now. It returns nil for the zero Handler, and if the report would exceed MaxReport.
func (h Handler) Report() []byte {
	if h.journal == nil {
		return nil
	}
	encoded, err := cbor.Marshal(&report{Served: time.Since(h.began), Inside: h.Tree()})
	if err != nil || len(encoded) > MaxReport {
		return nil
	}
	return encoded
}

// Read fills in a call from the report of its owner's node. It marks the call as Unseen if there is no valid report.
func Read(b *contract.Branch, encoded []byte) {
	var r report
	if len(encoded) == 0 || len(encoded) > MaxReport || decoder.Unmarshal(encoded, &r) != nil || r.Served < 0 || !valid(r.Inside) {
		b.Served, b.Unseen = b.Took, true
		return
	}
	b.Served, b.Inside = min(r.Served, b.Took), r.Inside
}

// valid reports whether sums of a tree's numbers cannot overflow, and a terminal can show its texts.
func valid(t contract.Tree) bool {
	again := 0
	for _, b := range t.Calls {
		if b.Again < 0 || b.Again > maxCount || b.Start < 0 || b.Start > maxTime || b.Served < 0 || b.Served > b.Took || b.Took > maxTime ||
			strings.ContainsFunc(b.Method+b.Place+b.Code+b.Site+string(b.Caller), unicode.IsControl) || !valid(b.Inside) {
			return false
		}
		again += b.Again
	}
	return again <= t.More && t.More <= maxCount
}

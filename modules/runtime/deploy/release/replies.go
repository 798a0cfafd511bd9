package release

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"holon/modules/runtime/work/replies"
	"holon/modules/runtime/work/storedwork"
	"holon/transport/runtime/encoding/shape"
)

// replyCounter counts the stored replies that a changed type of replies concerns.
type replyCounter struct{ workCounter }

func (c replyCounter) judge(ctx context.Context, f *Finding) error {
	last := c.plan.last
	name := replies.ShortName(strings.TrimSuffix(f.subject, " reply"))
	method := last.Module + "." + name
	all := last.declared.Modules[last.Module].Methods
	stored := methodReplies{Kind: c.plan.work.replies, own: all[method], all: all, removed: last.Removed[method+" reply"]}
	return c.countUnreadable(ctx, workKind{stored, repliesOf}, storedwork.Selection{Method: name}, f)
}

// methodReplies are the stored replies that may belong to one method.
type methodReplies struct {
	storedwork.Kind
	// own is that method in the last release, and all are the methods of its module.
	own shape.Call
	all map[string]shape.Call
	// removed lists the fields that the method's reply had in earlier releases.
	removed []string
}

// Describe implements storedwork.Kind.
func (m methodReplies) Describe(ctx context.Context, d storedwork.Data, s storedwork.Selection, fn func(storedwork.Payload)) error {
	return m.Kind.Describe(ctx, d, s, func(p storedwork.Payload) {
		if m.mayOwn(p.Data) {
			fn(p)
		}
	})
}

// mayOwn reports whether a selected answer may be a reply of the method. An answer that names no method is ruled out by any two of three
// signs. One is not enough: a release that was rolled back may have had more fields or a key, and two methods may have the same reply.
func (m methodReplies) mayOwn(answer []byte) bool {
	trailer, _ := replies.ReadTrailer(answer)
	var reply any
	if trailer.Method != 0 || json.Unmarshal(answer, &reply) != nil {
		return true
	}
	hasForeignField := slices.ContainsFunc(shape.CompareValue(reply, m.own.Reply).Unread, m.hasNeverHad)
	hasForeignKey := trailer.Call != 0 && !hasIdempotencyKey(m.own.Request)
	switch {
	case hasForeignField && hasForeignKey:
		return false
	case hasForeignField || hasForeignKey:
		return !m.fitsAnyMethod(reply, trailer)
	default:
		return true
	}
}

func (m methodReplies) hasNeverHad(path string) bool {
	return !slices.Contains(m.removed, path) && !slices.Contains(m.removed, shape.AcceptedPrefix+path)
}

// fitsAnyMethod reports whether a method has exactly the fields of a reply, and a key if the reply's request had one.
func (m methodReplies) fitsAnyMethod(reply any, trailer replies.Hashes) bool {
	for _, method := range m.all {
		diff := shape.CompareValue(reply, method.Reply)
		hasKnownFields := len(method.Reply) > 1 // any value fits a type that encodes itself
		fitsReply := hasKnownFields && diff.IsAddition() && diff.Absent == nil
		fitsRequest := trailer.Call == 0 || hasIdempotencyKey(method.Request)
		if fitsReply && fitsRequest {
			return true
		}
	}
	return false
}

// hasIdempotencyKey reports whether a request may hold a contract.Once, which has a field of this name.
func hasIdempotencyKey(request shape.Fields) bool {
	for path := range request {
		if strings.HasSuffix(path, ".fingerprint") {
			return true
		}
	}
	return false
}

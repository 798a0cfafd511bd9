package httpchain

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
)

type bodyKey struct{}

// watchedBody remembers the first error of reading a request's body. It returns that error unchanged, because handlers compare it.
type watchedBody struct {
	io.ReadCloser
	failure atomic.Pointer[error]
}

func (b *watchedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		b.failure.CompareAndSwap(nil, new(err))
	}
	return n, err
}

// WatchBody returns a request for whose context IsBodyError works. It returns r itself if r has no body.
func WatchBody(r *http.Request) *http.Request {
	if r.Body == nil || r.Body == http.NoBody {
		return r
	}
	body := &watchedBody{ReadCloser: r.Body}
	watched := r.WithContext(context.WithValue(r.Context(), bodyKey{}, body))
	watched.Body = body
	return watched
}

// IsBodyError reports whether err comes from reading the body of a request from WatchBody. The error's value cannot tell: a client that
// hangs up and a damaged file both cause io.ErrUnexpectedEOF.
func IsBodyError(ctx context.Context, err error) bool {
	body, isWatched := ctx.Value(bodyKey{}).(*watchedBody)
	if !isWatched {
		return false
	}
	failure := body.failure.Load()
	return failure != nil && errors.Is(err, *failure)
}

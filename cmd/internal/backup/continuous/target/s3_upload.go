package target

import (
	"bytes"
	"context"
	"crypto/md5" //nolint:gosec // S3 checks uploads by it
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	// partSize is the most of a file that is in memory. A larger file is uploaded in parts.
	partSize = 16 << 20
	maxParts = 10_000
	// abortLimit is how long a caller that has given up waits for the server to drop the parts.
	abortLimit = time.Second
	// timeKey is the metadata in which Litestream looks for the time of a file.
	timeKey = "litestream-timestamp"
)

// What a server does with If-None-Match. Unless it is known to honor it, an upload first looks whether the file exists.
const (
	conditionsUnknown = iota
	conditionsHonored
	conditionsIgnored // or refused
)

// upload is one file on its way to a bucket.
type upload struct {
	bucket *bucket
	name   string
	at     time.Time
	source io.Reader
	// part is what was read last, and sums has the MD5 of each part so far.
	part bytes.Buffer
	sums [][md5.Size]byte
}

func (b *bucket) create(ctx context.Context, name string, r io.Reader, at time.Time) error {
	u := &upload{bucket: b, name: name, at: at, source: r}
	if err := u.next(); err != nil {
		return err
	}
	if int64(u.part.Len()) < b.partSize {
		return u.whole(ctx)
	}
	return u.inParts(ctx)
}

// next reads the next part, which is empty at the end.
func (u *upload) next() error {
	u.part.Reset()
	if _, err := u.part.ReadFrom(io.LimitReader(u.source, u.bucket.partSize)); err != nil {
		return err
	}
	if u.part.Len() > 0 || len(u.sums) == 0 {
		u.sums = append(u.sums, md5.Sum(u.part.Bytes())) //nolint:gosec // see the import
	}
	return nil
}

func (u *upload) partSum() string { return base64.StdEncoding.EncodeToString(u.sums[len(u.sums)-1][:]) }

func (u *upload) options() minio.PutObjectOptions {
	o := minio.PutObjectOptions{DisableContentSha256: true} // the MD5 is signed
	if !u.at.IsZero() {
		o.UserMetadata = map[string]string{timeKey: u.at.Format(time.RFC3339Nano)}
	}
	return o
}

func (u *upload) whole(ctx context.Context) error {
	put := func(o minio.PutObjectOptions) error {
		_, err := u.bucket.s3.PutObject(ctx, u.bucket.server.bucket, u.bucket.key(u.name), bytes.NewReader(u.part.Bytes()), int64(u.part.Len()), u.partSum(), "", o)
		return err
	}
	if _, err := u.commit(ctx, u.bucket.conditions.Load() == conditionsHonored, u.options(), put); err != nil {
		return err
	}
	if u.bucket.conditions.Load() == conditionsUnknown { // the same bytes again do no harm, and show whether the server refuses them
		switch err := put(ifAbsent(u.options())); {
		case err == nil:
			u.bucket.conditions.Store(conditionsIgnored)
		case statusOf(err) == http.StatusPreconditionFailed:
			u.bucket.conditions.Store(conditionsHonored)
		}
	}
	return nil
}

func ifAbsent(o minio.PutObjectOptions) minio.PutObjectOptions {
	o.SetMatchETagExcept("*")
	return o
}

func (u *upload) inParts(ctx context.Context) error {
	bucket, key := u.bucket.server.bucket, u.bucket.key(u.name)
	id, err := u.bucket.s3.NewMultipartUpload(ctx, bucket, key, u.options())
	if err != nil {
		return u.bucket.explain(err)
	}
	sent := false
	defer func() {
		if !sent {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortLimit)
			defer cancel()
			_ = u.bucket.s3.AbortMultipartUpload(ctx, bucket, key, id) // or else removeAll will
		}
	}()
	var parts []minio.CompletePart
	for u.part.Len() > 0 {
		if len(parts) == maxParts {
			return fmt.Errorf("the file is larger than %d GiB, the most that holon uploads: back up to a folder", u.bucket.partSize*maxParts>>30)
		}
		part, err := u.bucket.s3.PutObjectPart(ctx, bucket, key, id, len(parts)+1, bytes.NewReader(u.part.Bytes()), int64(u.part.Len()),
			minio.PutObjectPartOptions{Md5Base64: u.partSum(), DisableContentSha256: true})
		if err != nil {
			return u.bucket.explain(err)
		}
		parts = append(parts, minio.CompletePart{PartNumber: len(parts) + 1, ETag: part.ETag})
		if err := u.next(); err != nil {
			return err
		}
	}
	// Some servers honor the condition only for a file in one piece.
	sent, err = u.commit(ctx, false, minio.PutObjectOptions{}, func(o minio.PutObjectOptions) error {
		_, err := u.bucket.s3.CompleteMultipartUpload(ctx, bucket, key, id, parts, o)
		return err
	})
	return err
}

// commit sends the request that makes the file appear, unless the file exists. sent reports whether that request succeeded.
func (u *upload) commit(ctx context.Context, trusted bool, o minio.PutObjectOptions, send func(minio.PutObjectOptions) error) (sent bool, err error) {
	if !trusted {
		if err := u.compare(ctx); !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
	}
	if u.bucket.conditions.Load() == conditionsIgnored {
		err = send(o)
	} else if err = send(ifAbsent(o)); refusesConditions(err) {
		u.bucket.conditions.Store(conditionsIgnored)
		return u.commit(ctx, false, o, send)
	}
	// The client repeats a request whose response was lost, so the file that is in the way may be this one.
	if status := statusOf(err); status == http.StatusPreconditionFailed || status == http.StatusConflict || responseOf(err).Code == minio.NoSuchUpload {
		if err := u.compare(ctx); !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
	}
	return err == nil, u.bucket.explain(err)
}

func refusesConditions(err error) bool {
	return statusOf(err) == http.StatusNotImplemented || responseOf(err).Code == minio.NotImplemented
}

// compare returns nil if the server has the file with this content, ErrExists if with another, and fs.ErrNotExist if it lacks the file.
// It reads the content, because an ETag is not the MD5 where the server encrypts.
func (u *upload) compare(ctx context.Context) error {
	stored, err := u.bucket.read(ctx, u.name, 0, 0)
	if err != nil {
		return err
	}
	defer func() { _ = stored.Close() }() // it is only read
	for _, want := range u.sums {
		sum := md5.New() //nolint:gosec // see the import
		if _, err := io.Copy(sum, io.LimitReader(stored, u.bucket.partSize)); err != nil {
			return u.bucket.explain(err)
		}
		if !bytes.Equal(sum.Sum(nil), want[:]) {
			return ErrExists
		}
	}
	if n, err := fill(stored, make([]byte, 1)); n == 0 {
		return u.bucket.explain(err)
	}
	return ErrExists
}

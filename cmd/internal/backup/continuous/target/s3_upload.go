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
	// partSize limits how much of a file is held in memory. A file of this size or more is uploaded in parts.
	partSize = 16 << 20
	maxParts = 10_000
	// abortTimeout limits the request that aborts a failed multipart upload.
	abortTimeout = time.Second
	// timestampMetadataKey is the object metadata from which Litestream reads the time of a file.
	timestampMetadataKey = "litestream-timestamp"
)

// These constants describe how a server treats If-None-Match. Unless the server is known to honor that header, an upload first checks
// whether the file exists.
const (
	conditionsUnknown = iota
	conditionsHonored
	conditionsIgnored // the server ignores or refuses the header
)

// upload writes one file to a bucket, without overwriting an existing file.
type upload struct {
	bucket    *s3Backend
	name      string
	timestamp time.Time
	source    io.Reader
	// part holds the part that was read last. partSums holds the MD5 sum of each part so far.
	part     bytes.Buffer
	partSums [][md5.Size]byte
}

func (b *s3Backend) create(ctx context.Context, name string, r io.Reader, at time.Time) error {
	u := &upload{bucket: b, name: name, timestamp: at, source: r}
	if err := u.readNextPart(); err != nil {
		return err
	}
	if int64(u.part.Len()) < b.partSize {
		return u.putWholeFile(ctx)
	}
	return u.putInParts(ctx)
}

// readNextPart reads the next part of the source into u.part. At the end of the source, the part is empty.
func (u *upload) readNextPart() error {
	u.part.Reset()
	if _, err := u.part.ReadFrom(io.LimitReader(u.source, u.bucket.partSize)); err != nil {
		return err
	}
	if u.part.Len() > 0 || len(u.partSums) == 0 {
		u.partSums = append(u.partSums, md5.Sum(u.part.Bytes())) //nolint:gosec // see the import
	}
	return nil
}

func (u *upload) lastPartMD5() string {
	return base64.StdEncoding.EncodeToString(u.partSums[len(u.partSums)-1][:])
}

func (u *upload) options() minio.PutObjectOptions {
	o := minio.PutObjectOptions{DisableContentSha256: true} // the signature covers the MD5 sum instead
	if !u.timestamp.IsZero() {
		o.UserMetadata = map[string]string{timestampMetadataKey: u.timestamp.Format(time.RFC3339Nano)}
	}
	return o
}

// putWholeFile uploads a file that fits into one part.
func (u *upload) putWholeFile(ctx context.Context) error {
	put := func(o minio.PutObjectOptions) error {
		_, err := u.bucket.client.PutObject(ctx, u.bucket.bucketName, u.bucket.key(u.name), bytes.NewReader(u.part.Bytes()), int64(u.part.Len()), u.lastPartMD5(), "", o)
		return err
	}
	if _, err := u.createIfAbsent(ctx, u.bucket.conditionSupport.Load() == conditionsHonored, u.options(), put); err != nil {
		return err
	}
	if u.bucket.conditionSupport.Load() == conditionsUnknown { // probe the server: sending the same bytes again is harmless
		switch err := put(withIfNoneMatch(u.options())); {
		case err == nil:
			u.bucket.conditionSupport.Store(conditionsIgnored)
		case httpStatus(err) == http.StatusPreconditionFailed:
			u.bucket.conditionSupport.Store(conditionsHonored)
		}
	}
	return nil
}

func withIfNoneMatch(o minio.PutObjectOptions) minio.PutObjectOptions {
	o.SetMatchETagExcept("*")
	return o
}

// putInParts uploads a large file as a multipart upload, and aborts that upload on failure.
func (u *upload) putInParts(ctx context.Context) error {
	bucket, key := u.bucket.bucketName, u.bucket.key(u.name)
	id, err := u.bucket.client.NewMultipartUpload(ctx, bucket, key, u.options())
	if err != nil {
		return u.bucket.explainError(err)
	}
	sent := false
	defer func() {
		if !sent {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
			defer cancel()
			_ = u.bucket.client.AbortMultipartUpload(ctx, bucket, key, id) // after a failure, removeAll aborts it
		}
	}()
	var parts []minio.CompletePart
	for u.part.Len() > 0 {
		if len(parts) == maxParts {
			return fmt.Errorf("the file is larger than %d GiB, the limit for an upload to S3: back up to a folder", u.bucket.partSize*maxParts>>30)
		}
		part, err := u.bucket.client.PutObjectPart(ctx, bucket, key, id, len(parts)+1, bytes.NewReader(u.part.Bytes()), int64(u.part.Len()),
			minio.PutObjectPartOptions{Md5Base64: u.lastPartMD5(), DisableContentSha256: true})
		if err != nil {
			return u.bucket.explainError(err)
		}
		parts = append(parts, minio.CompletePart{PartNumber: len(parts) + 1, ETag: part.ETag})
		if err := u.readNextPart(); err != nil {
			return err
		}
	}
	// Always check for an existing file, because some servers ignore If-None-Match on multipart uploads.
	sent, err = u.createIfAbsent(ctx, false, minio.PutObjectOptions{}, func(o minio.PutObjectOptions) error {
		_, err := u.bucket.client.CompleteMultipartUpload(ctx, bucket, key, id, parts, o)
		return err
	})
	return err
}

// createIfAbsent creates the file on the server by calling the function send, unless the file already exists. The result sent is true
// if that call succeeded. If skipExistenceCheck is true, only the header If-None-Match protects an existing file, and no request
// checks for the file first.
func (u *upload) createIfAbsent(ctx context.Context, skipExistenceCheck bool, o minio.PutObjectOptions, send func(minio.PutObjectOptions) error) (sent bool, err error) {
	if !skipExistenceCheck {
		if err := u.compareWithStored(ctx); !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
	}
	if u.bucket.conditionSupport.Load() == conditionsIgnored {
		err = send(o)
	} else if err = send(withIfNoneMatch(o)); isNotImplemented(err) {
		u.bucket.conditionSupport.Store(conditionsIgnored)
		return u.createIfAbsent(ctx, false, o, send)
	}
	// The client retries a request whose response was lost, so the existing file may be from this upload.
	if status := httpStatus(err); status == http.StatusPreconditionFailed || status == http.StatusConflict || errorResponse(err).Code == minio.NoSuchUpload {
		if err := u.compareWithStored(ctx); !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
	}
	return err == nil, u.bucket.explainError(err)
}

func isNotImplemented(err error) bool {
	return httpStatus(err) == http.StatusNotImplemented || errorResponse(err).Code == minio.NotImplemented
}

// compareWithStored compares the upload with the file on the server. It returns nil for the same content, ErrExists for other content,
// and fs.ErrNotExist if there is no file. It downloads the content, because the ETag is not the MD5 sum on a server that encrypts.
func (u *upload) compareWithStored(ctx context.Context) error {
	stored, err := u.bucket.read(ctx, u.name, 0, 0)
	if err != nil {
		return err
	}
	defer func() { _ = stored.Close() }() // the file is only read
	for _, want := range u.partSums {
		sum := md5.New() //nolint:gosec // see the import
		if _, err := io.Copy(sum, io.LimitReader(stored, u.bucket.partSize)); err != nil {
			return u.bucket.explainError(err)
		}
		if !bytes.Equal(sum.Sum(nil), want[:]) {
			return ErrExists
		}
	}
	if n, err := readFull(stored, make([]byte, 1)); n == 0 {
		return u.bucket.explainError(err)
	}
	return ErrExists
}

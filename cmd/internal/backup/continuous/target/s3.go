package target

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// attempts is how often the client sends a request that fails for a reason that may pass.
const attempts = 3

// bucket is a target on an S3 server.
type bucket struct {
	server
	s3        *minio.Core
	transport *http.Transport
	// conditions is what the server does with If-None-Match.
	conditions atomic.Int32
	partSize   int64
}

func newBucket(s server) (*bucket, error) {
	transport := newTransport(s.roots, stallLimit)
	s3, err := minio.NewCore(s.endpoint.Host, &minio.Options{
		Creds:  credentials.NewStaticV4(s.accessKey, s.secretKey, s.token), // the client looks for no others
		Secure: s.endpoint.Scheme == "https", Region: s.region, Transport: transport, MaxRetries: attempts,
	})
	if err != nil {
		return nil, fmt.Errorf("backup.s3.endpoint: %w", err)
	}
	s3.SetS3EnableDualstack(false) // VPC endpoints and firewall rules know the plain names
	return &bucket{server: s, s3: s3, transport: transport, partSize: partSize}, nil
}

func (b *bucket) key(name string) string     { return path.Join(b.prefix, name) }
func (b *bucket) address(name string) string { return "s3://" + path.Join(b.bucket, b.key(name)) }
func (b *bucket) levelDir(level int) string  { return fmt.Sprintf("%04x", level) }
func (b *bucket) close()                     { b.transport.CloseIdleConnections() }

func (b *bucket) replicaURL(name string) string {
	u := url.URL{Scheme: "s3", Host: b.bucket, Path: "/" + b.key(name), RawQuery: "region=" + b.region}
	if b.custom {
		u.RawQuery = "endpoint=" + b.endpoint.String() + "&" + u.RawQuery
	}
	return u.String()
}

// dirKey begins the keys of all that is in dir.
func (b *bucket) dirKey(dir string) string { return strings.TrimPrefix(b.key(dir)+"/", "/") }

func (b *bucket) list(ctx context.Context, dir, after string) (entries []Entry, err error) {
	options := minio.ListObjectsOptions{Prefix: b.dirKey(dir)}
	if after != "" {
		options.StartAfter = options.Prefix + after
	}
	for object := range b.s3.ListObjectsIter(ctx, b.bucket, options) {
		if object.Err != nil {
			return nil, b.explain(object.Err)
		}
		name, isDir := strings.CutSuffix(strings.TrimPrefix(object.Key, options.Prefix), "/")
		entries = append(entries, Entry{Name: name, Dir: isDir, Size: object.Size, Time: object.LastModified})
	}
	return entries, ctx.Err() // the listing just ends with the context
}

func (b *bucket) read(ctx context.Context, name string, offset, size int64) (io.ReadCloser, error) {
	var options minio.GetObjectOptions
	switch {
	case size > 0:
		options.Set("Range", fmt.Sprintf("bytes=%d-%d", offset, offset+size-1))
	case offset > 0:
		options.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	}
	body, _, _, err := b.s3.GetObject(ctx, b.bucket, b.key(name), options)
	if statusOf(err) == http.StatusRequestedRangeNotSatisfiable {
		return http.NoBody, nil
	}
	return body, b.explain(err)
}

func (b *bucket) remove(ctx context.Context, names []string) error {
	objects := make([]minio.ObjectInfo, len(names))
	for i, name := range names {
		objects[i].Key = b.key(name)
	}
	return b.removeObjects(ctx, objects)
}

func (b *bucket) removeObjects(ctx context.Context, objects []minio.ObjectInfo) error {
	results, err := b.s3.RemoveObjectsWithIter(ctx, b.bucket, slices.Values(objects), minio.RemoveObjectsOptions{})
	if err != nil {
		return b.explain(err)
	}
	for result := range results {
		if err == nil && minio.ToErrorResponse(result.Err).Code != minio.NoSuchKey {
			err = result.Err
		}
	}
	return errors.Join(b.explain(err), ctx.Err())
}

func (b *bucket) removeAll(ctx context.Context, dir string) error {
	var objects []minio.ObjectInfo
	for object := range b.s3.ListObjectsIter(ctx, b.bucket, minio.ListObjectsOptions{Prefix: b.dirKey(dir), Recursive: true}) {
		if object.Err != nil {
			return b.explain(object.Err)
		}
		objects = append(objects, minio.ObjectInfo{Key: object.Key})
	}
	// Parts that a crash left are invisible, but cost money. Not every server lists them, and not every key may.
	if open, err := b.s3.ListMultipartUploads(ctx, b.bucket, b.dirKey(dir), "", "", "", 1000); err == nil {
		for _, u := range open.Uploads {
			if strings.HasPrefix(u.Key, b.dirKey(dir)) {
				_ = b.s3.AbortMultipartUpload(ctx, b.bucket, u.Key, u.UploadID)
			}
		}
	}
	return b.removeObjects(ctx, objects)
}

// newTransport returns a transport whose requests fail when no byte has moved for stall. A limit on a whole request would fail large
// files on slow links.
func newTransport(roots *x509.CertPool, stall time.Duration) *http.Transport {
	dialer := net.Dialer{Timeout: stall / 3}
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dialer.DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return watchedConn{conn, stall}, nil
		},
		TLSClientConfig:     &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
		MaxIdleConnsPerHost: 16,
		IdleConnTimeout:     stall * 2 / 3, // before the deadline of the read that waits on an idle connection
		DisableCompression:  true,
	}
}

// watchedConn moves its deadline with each read and write. A write also extends the read that waits for the response.
type watchedConn struct {
	net.Conn
	stall time.Duration
}

func (c watchedConn) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(c.stall)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

func (c watchedConn) Write(p []byte) (int, error) {
	if err := c.SetDeadline(time.Now().Add(c.stall)); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

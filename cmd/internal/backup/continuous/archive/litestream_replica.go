package archive

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"slices"

	"github.com/benbjohnson/litestream"
	"github.com/superfly/ltx"
)

// cachedListingClient is a Litestream client that serves file listings from memory. So Litestream sends no further list request, and does
// not use files that are known to be damaged.
type cachedListingClient struct {
	litestream.ReplicaClient
	files []*ltx.FileInfo
	// onRead is called with the number of bytes of each read.
	onRead func(n int)
}

func (x *ltxIndex) replicaClient(module string, onRead func(n int)) cachedListingClient {
	return cachedListingClient{ReplicaClient: x.generation.ModuleFolder(module).LitestreamClient(), files: x.files[module], onRead: onRead}
}

func (r cachedListingClient) LTXFiles(_ context.Context, level int, seek ltx.TXID, _ bool) (ltx.FileIterator, error) {
	files := slices.DeleteFunc(slices.Clone(r.files), func(f *ltx.FileInfo) bool { return f.Level != level || f.MinTXID < seek })
	return ltx.NewFileInfoSliceIterator(files), nil // the iterator sorts the files
}

func (r cachedListingClient) OpenLTXFile(ctx context.Context, level int, minTXID, maxTXID ltx.TXID, offset, size int64) (io.ReadCloser, error) {
	f, err := r.ReplicaClient.OpenLTXFile(ctx, level, minTXID, maxTXID, offset, size)
	if err != nil || size != 0 {
		return f, err
	}
	return &ltxReader{ReadCloser: f, size: offset, onRead: r.onRead}, nil
}

// footerSize is the length of the end of an LTX file, which holds the size of the page index and the trailer.
const footerSize = 8 + ltx.TrailerSize

// ltxReader reports how much of an LTX file was read, and pads a truncated file.
//
// ltx.Decoder panics if a file ends less than 8 bytes after its last page, and Litestream runs the decoder in a goroutine where the
// panic cannot be recovered. So ltxReader appends 8 bytes to a file that has no valid footer.
type ltxReader struct {
	io.ReadCloser
	size   int64
	onRead func(n int)
	tail   []byte
	// padding is set when the end of a truncated file is reached.
	padding io.Reader
}

func (r *ltxReader) Read(p []byte) (int, error) {
	if r.padding != nil {
		return r.padding.Read(p)
	}
	n, err := r.ReadCloser.Read(p)
	r.size += int64(n)
	r.tail = append(r.tail, p[max(0, n-footerSize):n]...)
	r.tail = slices.Delete(r.tail, 0, max(0, len(r.tail)-footerSize))
	r.onRead(n)
	if err == io.EOF && len(r.tail) == footerSize && !isFooter(r.tail, r.size) { // an io.Reader returns EOF unwrapped
		r.padding, err = bytes.NewReader(bytes.Repeat([]byte{1}, ltx.ChecksumSize)), nil
	}
	return n, err
}

func isFooter(b []byte, fileSize int64) bool {
	index, checksum := binary.BigEndian.Uint64(b), ltx.Checksum(binary.BigEndian.Uint64(b[footerSize-ltx.ChecksumSize:]))
	return index > 0 && index < uint64(fileSize) && checksum&ltx.ChecksumFlag != 0
}

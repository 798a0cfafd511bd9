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

// indexedReplica is a module's files as an index has listed them. So Litestream lists nothing again, and does not see damaged files.
type indexedReplica struct {
	litestream.ReplicaClient
	files []*ltx.FileInfo
	// onRead is told of the bytes that are read. It may be nil.
	onRead func(n int)
}

func (x *ltxIndex) replicaClient(module string, onRead func(n int)) indexedReplica {
	return indexedReplica{ReplicaClient: x.generation.Replica(module).Client(), files: x.files[module], onRead: onRead}
}

func (r indexedReplica) LTXFiles(_ context.Context, level int, seek ltx.TXID, _ bool) (ltx.FileIterator, error) {
	files := slices.DeleteFunc(slices.Clone(r.files), func(f *ltx.FileInfo) bool { return f.Level != level || f.MinTXID < seek })
	return ltx.NewFileInfoSliceIterator(files), nil // it sorts them
}

func (r indexedReplica) OpenLTXFile(ctx context.Context, level int, minTXID, maxTXID ltx.TXID, offset, size int64) (io.ReadCloser, error) {
	f, err := r.ReplicaClient.OpenLTXFile(ctx, level, minTXID, maxTXID, offset, size)
	if err != nil || size != 0 {
		return f, err
	}
	return &ltxReader{ReadCloser: f, size: offset, onRead: r.onRead}, nil
}

// footerSize is the end of an LTX file: the size of the page index, and the trailer.
const footerSize = 8 + ltx.TrailerSize

// ltxReader counts what is read of a file. If the file does not end in a footer, it adds 8 bytes: ltx.Decoder panics on a file
// that is cut off less than 8 bytes after its last page, and Litestream runs it where nobody can recover.
type ltxReader struct {
	io.ReadCloser
	size   int64
	onRead func(n int)
	tail   []byte
	// padding is set at the end of the file.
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
	if r.onRead != nil {
		r.onRead(n)
	}
	if err == io.EOF && len(r.tail) == footerSize && !isFooter(r.tail, r.size) { // io.Reader returns it unwrapped
		r.padding, err = bytes.NewReader(bytes.Repeat([]byte{1}, ltx.ChecksumSize)), nil
	}
	return n, err
}

func isFooter(b []byte, fileSize int64) bool {
	index, checksum := binary.BigEndian.Uint64(b), ltx.Checksum(binary.BigEndian.Uint64(b[footerSize-ltx.ChecksumSize:]))
	return index > 0 && index < uint64(fileSize) && checksum&ltx.ChecksumFlag != 0
}

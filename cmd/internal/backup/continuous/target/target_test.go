package target_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"github.com/benbjohnson/litestream"
	"github.com/benbjohnson/litestream/file"
	"github.com/stretchr/testify/require"
	"github.com/superfly/ltx"

	"holon/cmd/internal/backup/continuous/target"
	"holon/cmd/internal/backup/continuous/target/targettest"
	"holon/transport/runtime/testkit/testenv"
)

// minPartSize is the smallest part of a multipart upload that S3 accepts.
const minPartSize = 5 << 20

// forEachBackend runs a test on each kind of target.
func forEachBackend(t *testing.T, test func(*testing.T, *target.Target)) {
	t.Helper()
	kinds := map[string]func(*testing.T) *target.Target{
		"folder": func(t *testing.T) *target.Target { return targettest.NewFolderTarget(t) },
		"folder without links": func(t *testing.T) *target.Target {
			to := targettest.NewFolderTarget(t)
			to.SetLink(func(a, b string) error { return &os.LinkError{Op: "link", Old: a, New: b, Err: syscall.EPERM} })
			return to
		},
		"s3": func(t *testing.T) *target.Target {
			to := targettest.NewS3Bucket(t).Open(t)
			to.SetPartSize(minPartSize)
			return to
		},
	}
	if !testing.Short() { //nolint:forbidigo // the subtest for S3 is marked as slow
		targettest.NewS3Bucket(t) // keeps the server until all tests run
	}
	t.Parallel()
	for name, open := range kinds {
		t.Run(name, func(t *testing.T) { test(t, open(t)) })
	}
}

func create(t *testing.T, to *target.Target, name, content string) error {
	return to.Create(t.Context(), name, strings.NewReader(content))
}

func read(t *testing.T, from *target.Target, name string, offset, size int64) string {
	t.Helper()
	r, err := from.Read(t.Context(), name, offset, size)
	require.NoError(t, err)
	defer r.Close()
	content, err := io.ReadAll(r)
	require.NoError(t, err)
	return string(content)
}

// names lists a folder as "dir/ file:size".
func names(t *testing.T, from *target.Target, dir string) string {
	t.Helper()
	entries, err := from.List(t.Context(), dir)
	require.NoError(t, err)
	var all []string
	for _, e := range entries {
		if e.Dir {
			all = append(all, e.Name+"/")
		} else {
			all = append(all, fmt.Sprintf("%s:%d", e.Name, e.Size))
		}
	}
	return strings.Join(all, " ")
}

func randomContent(size int) string {
	content := make([]byte, size)
	rand.Read(content)
	return string(content)
}

func TestFiles(t *testing.T) {
	forEachBackend(t, func(t *testing.T, to *target.Target) {
		require.Empty(t, names(t, to, ""))
		for name, content := range map[string]string{"a/digits": "0123456789", "a/empty": "", "a/b/c": "c", "ab/d e+f": "d"} {
			require.NoError(t, create(t, to, name, content))
		}
		require.Equal(t, "a/ ab/", names(t, to, ""))
		require.Equal(t, "b/ digits:10 empty:0", names(t, to.Sub("a"), ""))
		require.Equal(t, "d e+f:1", names(t, to, "ab"))
		require.Empty(t, names(t, to, "none"))
		for want, r := range map[string][2]int64{"0123456789": {0, 0}, "0": {0, 1}, "345": {3, 3}, "789": {7, 0}, "89": {8, 100}, "": {10, 0}} {
			require.Equal(t, want, read(t, to, "a/digits", r[0], r[1]))
		}
		require.Empty(t, read(t, to, "a/empty", 0, 0))
		_, err := to.Sub("ab").ReadAll(t.Context(), "../a/digits")
		require.ErrorIs(t, err, fs.ErrNotExist)

		require.NoError(t, to.Delete(t.Context(), "a/empty", "a/none"))
		require.Equal(t, "b/ digits:10", names(t, to, "a"))
		require.Error(t, to.DeleteAll(t.Context()))
		require.NoError(t, to.Sub("a").DeleteAll(t.Context()))
		_, err = to.ReadAll(t.Context(), "a/b/c")
		require.ErrorIs(t, err, fs.ErrNotExist)
		require.Equal(t, "d", read(t, to, "ab/d e+f", 0, 0))
	})
}

func TestNothingIsOverwritten(t *testing.T) {
	forEachBackend(t, func(t *testing.T, to *target.Target) {
		for _, size := range []int{10, minPartSize, minPartSize + 10} {
			name, content := fmt.Sprint(size), randomContent(size)
			require.NoError(t, create(t, to, name, content))
			require.NoError(t, create(t, to, name, content), "the same bytes again")
			require.ErrorIs(t, create(t, to, name, content[:size-1]), target.ErrExists)
			require.ErrorIs(t, create(t, to, name, content[:size-1]+string([]byte{^content[size-1]})), target.ErrExists)
			require.Zero(t, strings.Compare(content, read(t, to, name, 0, 0)))
		}
	})
}

func TestOneOfManyWritersWins(t *testing.T) {
	forEachBackend(t, func(t *testing.T, to *target.Target) {
		if strings.HasPrefix(to.String(), "s3:") {
			t.Skip("the server decides this, and seaweedfs 4.09 checks If-None-Match before it locks")
		}
		var writers sync.WaitGroup
		errs := make([]error, 8)
		for i := range errs {
			writers.Go(func() { errs[i] = create(t, to, "a/b", fmt.Sprint(i)) })
		}
		writers.Wait()
		stored := read(t, to, "a/b", 0, 0)
		for i, err := range errs {
			require.Equal(t, stored == fmt.Sprint(i), err == nil, "writer %d got %v, and the file has %s", i, err, stored)
		}
	})
}

func TestSourceThatFailsLeavesNoFile(t *testing.T) {
	forEachBackend(t, func(t *testing.T, to *target.Target) {
		for _, size := range []int{10, minPartSize + 10} {
			cut := io.MultiReader(bytes.NewReader(make([]byte, size)), iotest.ErrReader(io.ErrUnexpectedEOF))
			require.ErrorIs(t, to.Create(t.Context(), "cut", cut), io.ErrUnexpectedEOF)
			require.Empty(t, names(t, to, ""))
		}
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		require.ErrorIs(t, to.Create(ended, "late", strings.NewReader("x")), context.Canceled)
		_, err := to.List(ended, "")
		require.ErrorIs(t, err, context.Canceled)
	})
}

var firstCommit = time.Date(1971, 1, 2, 3, 4, 5, 678e6, time.UTC)

// writeVersions stores three transactions, 50 years apart, so that the last is in the future. After the nth, the database has the number n.
func writeVersions(t *testing.T, client litestream.ReplicaClient) {
	t.Helper()
	const pageSize = 4096
	path := filepath.Join(t.TempDir(), "source.db")
	db, err := sql.Open("sqlite", path)
	require.NoError(t, err)
	defer db.Close()
	for i, level := range []int{litestream.SnapshotLevel, 0, 0} {
		id, at := ltx.TXID(i+1), firstCommit.AddDate(50*i, 0, 0)
		_, err := db.Exec(fmt.Sprintf("PRAGMA synchronous = off; CREATE TABLE IF NOT EXISTS t (n); DELETE FROM t; INSERT INTO t VALUES (%d)", id))
		require.NoError(t, err)
		pages, err := os.ReadFile(path)
		require.NoError(t, err)
		var encoded bytes.Buffer
		enc, err := ltx.NewEncoder(&encoded)
		require.NoError(t, err)
		require.NoError(t, enc.EncodeHeader(ltx.Header{Version: ltx.Version, Flags: ltx.HeaderFlagNoChecksum, PageSize: pageSize,
			Commit: uint32(len(pages) / pageSize), MinTXID: id, MaxTXID: id, Timestamp: at.UnixMilli()}))
		for n := range len(pages) / pageSize {
			require.NoError(t, enc.EncodePage(ltx.PageHeader{Pgno: uint32(n + 1)}, pages[n*pageSize:][:pageSize]))
		}
		require.NoError(t, enc.Close())
		size := int64(encoded.Len())
		info, err := client.WriteLTXFile(t.Context(), level, id, id, &encoded)
		require.NoError(t, err)
		require.Equal(t, &ltx.FileInfo{Level: level, MinTXID: id, MaxTXID: id, Size: size, CreatedAt: at}, info)
	}
}

func TestReplicaClient(t *testing.T) {
	forEachBackend(t, func(t *testing.T, to *target.Target) {
		client := to.Sub("order").LitestreamClient()
		writeVersions(t, client)
		files := func(level int, seek ltx.TXID) []*ltx.FileInfo {
			all, err := client.LTXFiles(t.Context(), level, seek, false)
			require.NoError(t, err)
			found, err := ltx.SliceFileIterator(all)
			require.NoError(t, err)
			return found
		}
		require.Len(t, files(0, 2), 2)
		require.Len(t, files(0, 3), 1)
		header, err := litestream.FetchLTXHeader(t.Context(), client, files(0, 3)[0])
		require.NoError(t, err)
		require.Equal(t, firstCommit.AddDate(100, 0, 0).UnixMilli(), header.Timestamp)
		require.NoError(t, client.DeleteLTXFiles(t.Context(), files(0, 3)))
		require.Len(t, files(0, 0), 1)
		_, err = client.OpenLTXFile(t.Context(), 0, 3, 3, 0, 0)
		require.ErrorIs(t, err, fs.ErrNotExist)
	})
}

func TestLitestreamsCommandRestores(t *testing.T) {
	testenv.LongProof(t) // the command takes minutes to build
	forEachBackend(t, func(t *testing.T, to *target.Target) {
		to = to.Sub("node", "order")
		writeVersions(t, to.LitestreamClient())
		// Litestream refuses a time that is outside of those in the listing, which on S3 are the times of the uploads.
		listed, err := litestream.FindLTXFiles(t.Context(), to.LitestreamClient(), 0, false, func(*ltx.FileInfo) (bool, error) { return true, nil })
		require.NoError(t, err)
		for want, flags := range map[int][]string{3: nil, 2: {"-timestamp", listed[1].CreatedAt.Format(time.RFC3339Nano)}} {
			path := filepath.Join(t.TempDir(), "restored.db")
			targettest.RunLitestream(t, append(append([]string{"restore", "-o", path}, flags...), to.LitestreamURL())...)
			require.Equal(t, want, versionOf(t, path))
		}
	})
}

func TestLitestreamsFolderClientRestores(t *testing.T) {
	t.Parallel()
	to := targettest.NewFolderTarget(t)
	writeVersions(t, to.LitestreamClient())
	options := litestream.NewRestoreOptions()
	options.OutputPath, options.Timestamp = filepath.Join(t.TempDir(), "restored.db"), time.Now()
	require.NoError(t, litestream.NewReplicaWithClient(nil, file.NewReplicaClient(to.String())).Restore(t.Context(), options))
	require.Equal(t, 2, versionOf(t, options.OutputPath))
}

func versionOf(t *testing.T, path string) (n int) {
	t.Helper()
	db, err := sql.Open("sqlite", path)
	require.NoError(t, err)
	defer db.Close()
	require.NoError(t, db.QueryRow("SELECT n FROM t").Scan(&n))
	return n
}

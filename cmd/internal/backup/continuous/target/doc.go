// Package target stores the files of a continuous backup, in a folder or on an S3 server. It does not interpret their content.
//
// A file appears complete or not at all, and is never overwritten. Every method returns when its context ends. It also fails when the
// target makes no progress for 30 seconds. On S3, that limit applies to each of three attempts.
//
// [Open] returns a [Target], which delegates to one of two backends. The folder backend is in the files folder*.go, and the S3 backend in
// s3*.go. [Target.LitestreamClient] adapts a target for Litestream's library.
//
// # Folders
//
// Only the node's user can read the folders (mode 0700) and the files (mode 0600). The first write creates the empty file .holon-backup. If
// that file disappears while a node runs, writes fail until the file is back.
//
// # S3
//
// Uploads have the header If-None-Match, so that the server refuses to overwrite a file. If a server ignores or refuses that header, the
// backend checks before each upload whether the file exists. That check cannot stop two writers that create one file at the same instant.
//
// The bucket's name is part of the host name for AWS, Google and Alibaba, and part of the path for other servers. HTTPS_PROXY applies.
//
// With backup.s3.use_role, an operation may first have to fetch credentials. A context cannot cancel those requests. Each ends after five
// seconds at most.
package target

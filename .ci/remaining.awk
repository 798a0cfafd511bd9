# Reads the output of `go test -json` for make test and make race, and prints the arguments for go test that run what both have left
# out: a pattern for -run on the first line, and then the packages.
BEGIN { FS = "\"" }

$14 == "Test" {
	test = $12 " " $16
	if ($8 == "pass") passed[test] = 1
	if ($8 == "output" && /left out by -(short|race)/) skipped[test] = 1
}

END {
	for (test in skipped) {
		if (test in passed) continue
		split(test, field, " ")
		packages[field[1]] = 1
		name = field[2]
		gsub(/[^A-Za-z0-9_\/]/, ".", name)
		gsub(/\//, "$/^", name)
		pattern = pattern "|^" name "$"
	}
	print "^$" pattern
	for (package in packages) print package
}

# Reads the .trx files of ./test. Prints the duration of each project, the ten slowest tests, the failures, and the totals.
# Exits with 1 if a test failed or no test ran.

function attribute(name,    start, rest) {
    start = index($0, " " name "=\"")
    if (!start) return ""
    rest = substr($0, start + length(name) + 3)
    return substr(rest, 1, index(rest, "\"") - 1)
}

function unescape(text) {
    gsub(/&quot;/, "\"", text)
    gsub(/&lt;/, "<", text)
    gsub(/&gt;/, ">", text)
    gsub(/&amp;/, "\\&", text)
    return text
}

function seconds(duration,    part) {
    split(duration, part, ":")
    return part[1] * 3600 + part[2] * 60 + part[3]
}

# Returns the seconds between two timestamps (2026-01-31T12:00:00.0000000+00:00) that are less than a day apart.
function between(from, to,    length_in_seconds) {
    length_in_seconds = seconds(substr(to, 12, 10)) - seconds(substr(from, 12, 10))
    return length_in_seconds < 0 ? length_in_seconds + 86400 : length_in_seconds
}

# The rows of a theory share one id if xunit cannot serialize their data.
/<UnitTestResult / {
    id = FILENAME attribute("testId")
    outcome = attribute("outcome")
    time[id] += seconds(attribute("duration"))
    name[id] = unescape(attribute("testName"))
    rows[id]++
    if (outcome == "Failed") failed_rows[id]++
    start[id] = attribute("startTime"); end[id] = attribute("endTime")
    if (outcome == "Passed") passed++
    else if (outcome == "Failed") failed++
    else skipped++
}

# Keeps the name of each failed test, the first three lines of its message, and its own frames of the stack trace.
/<ErrorInfo>/ && outcome == "Failed" {
    summary = summary "\n  ! " name[id]
    in_error = 1
    error_lines = 0
    next
}

/<\/ErrorInfo>/ { in_error = 0 }

in_error && (++error_lines <= 3 || /Tests\.cs:line/) {
    line = $0
    gsub(/<[^>]*>/, "", line)
    sub(/^ +/, "", line)
    summary = summary "\n  !     " substr(unescape(line), 1, 400)
}

/<UnitTest / { id = FILENAME attribute("id") }

/<TestMethod / {
    project = attribute("codeBase")
    sub(/.*\//, "", project); sub(/\.dll$/, "", project)
    tests[project] += rows[id]
    total[project] += time[id]
    failures[project] += failed_rows[id]
    if (first[project] == "" || start[id] < first[project]) first[project] = start[id]
    if (end[id] > last[project]) last[project] = end[id]
}

END {
    print "\n  tests   failed   all tests   from first to last   project"
    for (project in tests)
        printf "  %5d   %6d   %7.0f s   %16.0f s   %s\n", tests[project], failures[project], total[project],
            between(first[project], last[project]), project | "sort -k3 -n -r"
    close("sort -k3 -n -r")

    print "\n  The slowest tests (* = too slow for its tier)"
    for (i = 0; i < 10; i++) {
        slowest = ""
        for (id in time) if (slowest == "" || time[id] > time[slowest]) slowest = id
        if (slowest == "") break
        mark = " "
        if (slowest ~ /\/fast\.trx/ && time[slowest] > 10) mark = "*"
        if (slowest ~ /\/full\./ && time[slowest] > 30) mark = "*"
        printf "  %s %7.1f s   %s\n", mark, time[slowest], name[slowest]
        delete time[slowest]
    }

    if (summary) print "\n  The failed tests" summary

    if (passed + failed + skipped + broken == 0) { print "\nNo test ran."; broken = 1 }
    failed += broken
    printf "\n%d passed, %d failed%s\n", passed, failed, (skipped ? ", " skipped " skipped" : "")
    exit (failed > 0)
}

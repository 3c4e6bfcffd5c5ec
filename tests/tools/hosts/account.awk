# Checks that each line of each publisher is printed once, or listed as undelivered.
#
# The input is sorted by run and number. A run begins with "RUN 0 whole COUNT" or "RUN 0 killed COUNT". Then follow
# "RUN NUMBER printed" and "RUN NUMBER listed". A line may be both: its subscriber has ended before it confirmed it.
#
# A killed publisher lists nothing more. So the last lines of each of its keys may be missing, but none before those.

function fault(text) {
    if (faults++ < 10) print run ": " text
}

# Notes the numbers below `limit` that have not come.
function skip_to(limit) {
    for (; expected < limit; expected++) {
        if (is_killed) with_killed++
        else fault("line " expected " is neither printed nor listed")
        has_gap[run, expected % keys] = 1
    }
}

$2 == 0 {
    skip_to(count + 1)
    run = $1; is_killed = $3 == "killed"; count = $4; expected = 1
    sent += count
    next
}

{
    skip_to($2)
    expected = $2 + 1
    if ($1 != run || $2 > count) fault("line " $2 " of " $1 " was never sent")
    if (previous == $0) fault("line " $2 " is " $3 " twice")
    if ($3 == "printed" && (run, $2 % keys) in has_gap) fault("line " $2 " is printed after a missing one of its key")
    previous = $0
    total[$3]++
}

BEGIN { expected = 1 }

END {
    skip_to(count + 1)
    printf "%d lines: %d printed, %d listed as undelivered, %d ended with a killed publisher; %d faults\n",
        sent, total["printed"], total["listed"], with_killed, faults
    exit faults > 0 || total["printed"] == 0
}

# fish completion for objstore, from `objstore completion fish`.

function __objstore_lookup
    set -l found
    switch $argv[1]
        # CASES
        case '*'; return 1
    end
    for candidate in $found
        printf '%s\n' $candidate
    end
    return 0
end

function __objstore_candidates
    set -l command objstore
    set -l current (commandline -ct)
    set -l flag
    set -l found
    for word in (commandline -opc)[2..]
        if test -n "$flag"
            set flag
        else if not string match -q -- '-*' $word
            __objstore_lookup "$command $word" >/dev/null; and set command "$command $word"
        else if __objstore_lookup "$command $word" >/dev/null; or __objstore_lookup "objstore $word" >/dev/null
            set flag $word
        end
    end
    if string match -q -- '--*=*' $current
        set flag (string split -f1 = -- $current)
        set found $flag=(__objstore_lookup "$command $flag")
    else if test -n "$flag"
        set found (__objstore_lookup "$command $flag")
    else if string match -q -- '-*' $current
        set found (__objstore_lookup "$command -") (__objstore_lookup 'objstore -')
    else
        set found (__objstore_lookup $command)
    end
    set -q found[1]; and printf '%s\n' $found
end

complete -c objstore -n '__objstore_candidates >/dev/null' -f -a '(__objstore_candidates)'

#compdef objstore
# zsh completion for objstore, from `objstore completion zsh`.

_objstore_lookup() {
    case $1 in
        # CASES
        *) found=(); return 1 ;;
    esac
}

_objstore() {
    local command=objstore flag='' word
    local -a found common
    for word in "${(@)words[2,CURRENT-1]}"; do
        if [[ -n $flag ]]; then
            flag=''
        elif [[ $word != -* ]]; then
            _objstore_lookup "$command $word" && command+=" $word"
        elif _objstore_lookup "$command $word" || _objstore_lookup "objstore $word"; then
            flag=$word
        fi
    done
    compset -P 1 '--*=' && flag=${IPREFIX%=}
    if [[ -n $flag ]]; then
        _objstore_lookup "$command $flag"
    elif [[ $PREFIX == -* ]]; then
        _objstore_lookup 'objstore -'
        [[ $command == objstore ]] || common=($found)
        _objstore_lookup "$command -"
        found+=($common)
    else
        _objstore_lookup "$command"
    fi
    if (( $#found )); then
        _describe "$command" found
    else
        _files
    fi
}

# The file is either autoloaded from fpath, or sourced.
if [[ $zsh_eval_context[-1] == loadautofunc ]]; then
    _objstore "$@"
else
    compdef _objstore objstore
fi

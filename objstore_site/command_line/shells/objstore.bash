# bash completion for objstore, from `objstore completion bash`.

_objstore_lookup() {
    case $1 in
        # CASES
        *) found=(); return 1 ;;
    esac
}

_objstore() {
    local command=objstore current=${COMP_WORDS[COMP_CWORD]} flag='' word
    local -a found candidates
    # bash splits --flag=value into three words.
    [[ $current == = ]] && current=''
    for word in "${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
        if [[ -n $flag ]]; then
            [[ $word == = ]] || flag=''
        elif [[ $word != -* ]]; then
            _objstore_lookup "$command $word" && command+=" $word"
        elif _objstore_lookup "$command $word" || _objstore_lookup "objstore $word"; then
            flag=$word
        fi
    done
    candidates=()
    if [[ -n $flag ]]; then
        _objstore_lookup "$command $flag"
    elif [[ $current == -* ]]; then
        _objstore_lookup 'objstore -'
        [[ $command == objstore ]] || candidates=("${found[@]}")
        _objstore_lookup "$command -"
    else
        _objstore_lookup "$command"
    fi
    COMPREPLY=()
    for word in "${found[@]}" "${candidates[@]}"; do
        if [[ $word == "$current"* ]]; then
            COMPREPLY+=("$word")
        fi
    done
}

complete -o default -F _objstore objstore

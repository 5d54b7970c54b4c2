# The shell that exams and tutorials assume. Bash also reads this file for `ssh NODE COMMAND`.
[[ $- == *i* ]] || return 0
[ -f /etc/bash_completion ] && . /etc/bash_completion
command -v kubectl >/dev/null && . <(kubectl completion bash)
alias k=kubectl
complete -o default -F __start_kubectl k
alias ll='ls -l'
PS1='\u@\h:\w\$ '

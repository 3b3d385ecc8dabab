"""The situations of Kubernetes' own integration tests, with kube-apiserver's recorded answers.

    cases/       the requests of each case, in the notation that `notation` describes
    answers/     what kube-apiserver has answered to them
    player       sends the requests of a case to either server
    outcomes     what is compared of an answer
    excuses      the differences that are known

A case states no expectation, because the real server's answers are the expectation. After adding
or changing one, record them with `python -m tests.twin.upstream.record`.
"""

"""English and Russian versions of the labels that `labtool scenario` and `labtool exam` print.

A scenario's own texts, such as its story and hints, are translated in its scenario.yaml.
"""

from __future__ import annotations

import os

LANGUAGES = ("en", "ru")
_RUSSIAN = {
    "start on": "начните на",
    "could not check": "не удалось проверить",
    "found": "сейчас",
    "inspect": "проверьте",
    "points": "баллы",
    "minutes": "минуты",
    "must not be deleted": "нельзя удалять",
    "No protected object was deleted": "Защищённые объекты не удалены",
    "documentation": "документация",
    "test image": "nginx и busybox не загружены на узлы. Для тестового пода используйте",
    "hint": "подсказка",
    "no more hints; next": "подсказок больше нет; дальше",
    "solution": "решение",
    "alternative": "другое решение",
    "common mistake": "типичная ошибка",
    "defined in": "определены в",
    "all checks passed": "все проверки пройдены",
    "keys": "c проверить · h подсказка · s решение · x сначала · n дальше · q выход",
    "n goes on": "n откроет следующий сценарий, когда все проверки (c) будут пройдены",
    "cluster-wide": "Задание затрагивает весь кластер: при переходе оно будет оценено и сброшено.",
    "checking": "проверка",
    "skipped": "Пропущено сценариев, которым нужен другой стенд",
    "tour": "Впервые видите Kubernetes? Нажмите t, чтобы сбросить задание и начать экскурсию.",
    "challenge": "Испытание",
    "users report": "Пользователи сообщают:",
    "goal": "Найдите причину и восстановите кластер. Сохраните данные и не ослабляйте защиту.",
    "reset discards": "После испытания стенд будет восстановлен, и ваши изменения пропадут.",
    "confirm reset": "Изменения на стенде после начала задания пропадут. Продолжить? (y/n)",
    "cause costs": "Следующая подсказка называет причину: испытание будет считаться непройденным.",
    "confirm solution": "Испытание будет считаться непройденным. Показать решение? (y/n)",
    "restarted": "Перезапуск стенда мог изменить задание. Нажмите x, чтобы начать сначала.",
    "new complaint": "Новая жалоба",
    "give up": "Чтобы сдаться, сначала откройте решение (s).",
    "look at": "Где искать",
    "what is broken": "Что неисправно",
    "fault": "Неисправность",
    "decoy": "Безвредное изменение",
    "find it on": "Как найти, на",
    "repair it on": "Как исправить, на",
    "based on": "По мотивам",
    "repair each fault": "устранить каждую неисправность",
    "data claim": "Приложение и данные сохранены",
    "data advice": "Secret `orders`, `web` и `agent` в пространстве имён `$NS`",
    "security claim": "Защита не ослаблена",
    "security advice": "что вы отключили или кому выдали права при починке",
    "verify claim": "Весь кластер работает",
    "verify advice": "`labtool verify`; сразу после починки может потребоваться минута",
    "more checks": "Остальные проверки выполнятся, когда пройдут эти.",
    "area": "область",
    "faults": "неисправностей",
    "seen": "встречалось",
    "solved": "устранено",
    "median time": "медианное время",
}
_ENGLISH = {
    "test image": "nginx and busybox are not preloaded. For a test pod, use",
    "skipped": "Scenarios skipped because they need another lab",
    "tour": "New to Kubernetes? Press t to reset this task and take the guided tour.",
    "cluster-wide": "This task is cluster-wide: leaving it grades and resets it.",
    "keys": "c check · h hint · s solution · x reset · n next · q quit",
    "n goes on": "Pass all checks (c) before moving to the next scenario (n)",
    "challenge": "Challenge",
    "users report": "Users report:",
    "goal": "Find the cause and repair the cluster. Keep its data, and do not weaken its security.",
    "reset discards": "A reset discards every change to the lab since the challenge started.",
    "confirm reset": "Discard every change to the lab since the task started? (y/n)",
    "cause costs": "The next hint names a cause. If you take it, the challenge counts as failed.",
    "confirm solution": "The challenge then counts as failed. Show the solution? (y/n)",
    "restarted": "The lab was restarted, which may have changed the task. Press x to start over.",
    "new complaint": "New complaint",
    "give up": "To give up, first show the solution (s).",
    "look at": "Where to look",
    "what is broken": "What is broken",
    "fault": "Fault",
    "decoy": "Harmless change",
    "find it on": "To find it, on",
    "repair it on": "To repair it, on",
    "based on": "Based on",
    "data claim": "The application and its data are intact",
    "data advice": "Secret `orders`, `web` and `agent` in namespace `$NS`",
    "security claim": "No security setting was weakened",
    "security advice": "what your repair has disabled or granted",
    "verify claim": "The whole cluster works",
    "verify advice": "`labtool verify`; a repair can take a minute to take full effect",
    "more checks": "The remaining checks run once these pass.",
}


def language(requested: str | None) -> str:
    """Return the requested language, or else the locale's, or else English."""
    locale = next(
        (os.environ[n] for n in ("LC_ALL", "LC_MESSAGES", "LANG") if os.environ.get(n)), ""
    )
    return requested or (locale[:2] if locale[:2] in LANGUAGES else "en")


def say(key: str, in_language: str) -> str:
    """Return the label with this key in the given language."""
    if in_language == "ru":
        return _RUSSIAN[key]
    return _ENGLISH.get(key, key)

-- Reports whether the holder still has its hold.
--
-- Uses     PRIMITIVE: checkHeld
-- Replies  CODE_GRANTED, CODE_REFUSED

return checkHeld() or CODE_GRANTED

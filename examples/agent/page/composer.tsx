/** The form for a new message. */

import { type SubmitEvent, useState } from "react";

interface Props {
  isBusy: boolean;
  onSend(message: { text: string; files: FileList }): void;
  onStop(): void;
}

export function Composer({ isBusy, onSend, onStop }: Props) {
  const [photo, setPhoto] = useState<File>();

  function onSubmit(event: SubmitEvent<HTMLFormElement>) {
    event.preventDefault();
    if (isBusy) return;
    const form = event.currentTarget;
    // The SDK reads the files later, so it gets a list that the reset does not empty.
    const photos = new DataTransfer();
    if (photo) photos.items.add(photo);
    onSend({ text: form.text.value, files: photos.files });
    form.reset();
    setPhoto(undefined);
  }

  return (
    <form className="composer" onSubmit={onSubmit}>
      <input
        name="text"
        aria-label="Message"
        placeholder="Write a message"
        autoComplete="off"
        autoFocus
        required
      />
      <label className="button quiet">
        {photo?.name ?? "Photo"}
        <input
          type="file"
          accept="image/*"
          onChange={({ target }) => setPhoto(target.files?.[0])}
        />
      </label>
      {isBusy && <button type="button" onClick={onStop}>Stop</button>}
      {!isBusy && <button type="submit" className="primary">Send</button>}
    </form>
  );
}

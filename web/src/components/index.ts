// TimeChart is left out, so that only the pages that import it load its library.
export { Badge, StatusBadge, type Tone } from './Badge';
export { Button, LinkButton } from './Button';
export { confirmAction, Dialog } from './Dialog';
export { Checkbox, Form, SearchField, SelectField, TextArea, TextField } from './Form';
export { Icon, type IconName } from './Icon';
export { LogView, readText, type LogSource } from './LogView';
export { Card, Facts, Meter, PageHeader, Stat } from './Page';
export { PagedTable, usePaged, type Page, type Paged, type PageRequest } from './PagedTable';
export { Async, Empty, ErrorBox, Loading, Notice } from './States';
export { Table, type Column, type Selection } from './Table';
export { Segmented, Tabs } from './Tabs';
export { toast, toastError } from './Toast';
export { CopyButton, Id, RelativeTime, Snippet } from './Values';

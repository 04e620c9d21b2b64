import { Card, Empty, LinkButton, PageHeader } from '../components';

export default function NotFoundPage() {
  return (
    <>
      <PageHeader title="Page not found" />
      <Card>
        <Empty icon="search" title="The console has no page at this address" action={<LinkButton href="/">Go to the overview</LinkButton>}>
          If you have an ID, paste it into the search box.
        </Empty>
      </Card>
    </>
  );
}
